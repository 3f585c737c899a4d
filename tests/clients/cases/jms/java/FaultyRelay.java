import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;

/** Stands between a client and its broker, on loopback. */
class FaultyRelay implements AutoCloseable {
    final ServerSocket listener = new ServerSocket(0, 16, InetAddress.getByName("127.0.0.1"));
    final List<Socket> clients = new CopyOnWriteArrayList<>(), brokers = new CopyOnWriteArrayList<>();
    /** Whoever takes it holds the broker's responses back. */
    final Semaphore responses = new Semaphore(1);
    final String url;

    FaultyRelay(URI target) throws IOException {
        url = target.getScheme() + "://127.0.0.1:" + listener.getLocalPort();
        untilClosed(() -> {
            while (true) {
                Socket client = listener.accept(), broker = new Socket(target.getHost(), target.getPort());
                clients.add(client);
                brokers.add(broker);
                untilClosed(() -> client.getInputStream().transferTo(broker.getOutputStream()));
                untilClosed(() -> respond(broker, client));
            }
        });
    }

    void respond(Socket broker, Socket client) throws Exception {
        try (client) {
            byte[] buffer = new byte[8192];
            for (int size; (size = broker.getInputStream().read(buffer)) > 0; ) {
                responses.acquire();
                responses.release();
                client.getOutputStream().write(buffer, 0, size);
            }
        }
    }

    static void untilClosed(Case.Action action) {
        new Thread(() -> {
            try {
                action.run();
            } catch (Exception closed) {
                // The case has cut the connection.
            }
        }).start();
    }

    /** The clients lose their connections, and the broker does not notice. */
    void cutClients() throws IOException {
        for (Socket socket : List.copyOf(clients)) socket.close();
    }

    void cutBoth() throws IOException {
        List<Socket> old = List.copyOf(clients);
        for (Socket socket : brokers) socket.close();
        for (Socket socket : old) socket.close();
    }

    @Override
    public void close() throws IOException {
        listener.close();
        cutBoth();
    }
}
