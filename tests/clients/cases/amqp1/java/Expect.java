import java.util.Objects;

class Expect {
    interface Action {
        void run() throws Exception;
    }

    static void same(Object got, Object expected) {
        if (!Objects.equals(got, expected)) throw new AssertionError("got " + got + ", expected " + expected);
    }

    static void fails(String words, Action action) {
        try {
            action.run();
        } catch (Exception error) {
            if (error.toString().contains(words)) return;
            throw new AssertionError("expected " + words, error);
        }
        throw new AssertionError("no error, expected " + words);
    }

    /** The clients' threads would keep the process alive. */
    static void andExit(Action action) {
        try {
            action.run();
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }
}
