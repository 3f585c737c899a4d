import jakarta.jms.*;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Acknowledgements, transactions, prefetch, browsers and temporary queues. */
public class DeliveryCases extends Case {
    void consumeAndClose(int mode) throws Exception {
        send(queue, "1", "2", "3");
        Connection other = connectAs(null);
        expect(session(other, mode).createConsumer(queue), "1", "2");
        other.close();
    }

    public void autoAcknowledge() throws Exception {
        consumeAndClose(Session.AUTO_ACKNOWLEDGE);
        expectOnly(queue, "3");
    }

    public void dupsOkAcknowledge() throws Exception {
        consumeAndClose(Session.DUPS_OK_ACKNOWLEDGE);
        expectOnly(queue, "3");
    }

    public void unacknowledgedMessagesReturn() throws Exception {
        consumeAndClose(Session.CLIENT_ACKNOWLEDGE);
        check(expect(session.createConsumer(queue), "1", "2").getJMSRedelivered(), "not marked as redelivered");
    }

    public void closeRollsBack() throws Exception {
        consumeAndClose(Session.SESSION_TRANSACTED);
        expectOnly(queue, "1", "2", "3");
    }

    void acknowledgeSecond(int mode) throws Exception {
        send(queue, "1", "2", "3");
        Connection other = connectAs(null);
        expect(session(other, mode).createConsumer(queue), "1", "2").acknowledge();
        other.close();
    }

    public void clientAcknowledge() throws Exception {
        acknowledgeSecond(Session.CLIENT_ACKNOWLEDGE);
        expectOnly(queue, "3");
    }

    public void individualAcknowledge() throws Exception {
        acknowledgeSecond(isQpid ? 101 : 4);
        expectOnly(queue, "1", "3");
    }

    public void recover() throws Exception {
        send(queue, "1", "2");
        Session manual = session(connection, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer consumer = manual.createConsumer(queue);
        expect(consumer, "1", "2");
        manual.recover();
        equal(2, expect(consumer, "1", "2").getIntProperty("JMSXDeliveryCount"));
    }

    public void prefetchedMessagesAreNotRedeliveries() throws Exception {
        send(queue, "1", "2", "3");
        for (String body : List.of("1", "2", "3")) {
            MessageConsumer consumer = session.createConsumer(queue);
            equal(false, expect(consumer, body).getJMSRedelivered());
            consumer.close();
        }
    }

    public void listener() throws Exception {
        BlockingQueue<Message> got = new LinkedBlockingQueue<>();
        withPrefetch(2, Session.AUTO_ACKNOWLEDGE).createConsumer(queue).setMessageListener(got::add);
        for (int n = 0; n < 10; n++) send(queue, "" + n);
        for (int n = 0; n < 10; n++) equal("" + n, body(got.poll(TIMEOUT_MS, TimeUnit.MILLISECONDS)));
    }

    public void transactedSends() throws Exception {
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        send(transacted, queue, "rolled back");
        transacted.rollback();
        send(transacted, queue, "1", "2");
        expectOnly(queue);
        transacted.commit();
        expectOnly(queue, "1", "2");
    }

    public void transactedMove() throws Exception {
        Queue results = session.createQueue(name + ".results");
        send(queue, "task");
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = transacted.createConsumer(queue);
        expect(consumer, "task");
        send(transacted, results, "first");
        transacted.rollback();
        check(expect(consumer, "task").getJMSRedelivered(), "not marked as redelivered");
        send(transacted, results, "second");
        transacted.commit();
        transacted.close();
        expectOnly(queue);
        expectOnly(results, "second");
    }

    public void transactionLargerThanPrefetch() throws Exception {
        String[] bodies = "1 2 3 4 5 6 7".split(" ");
        send(queue, bodies);
        Session transacted = withPrefetch(2, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = transacted.createConsumer(queue);
        expect(consumer, bodies);
        // Spring closes the consumer first too.
        consumer.close();
        transacted.commit();
        expectOnly(queue);
    }

    public void receiveAfterTimeout() throws Exception {
        MessageConsumer consumer = session.createConsumer(queue);
        equal(null, consumer.receive(50));
        equal(null, consumer.receiveNoWait());
        send(queue, "late");
        expect(consumer, "late");
    }

    public void pullThatTimedOutTakesNothing() throws Exception {
        MessageConsumer first = withPrefetch(0, Session.AUTO_ACKNOWLEDGE).createConsumer(queue);
        MessageConsumer second = withPrefetch(0, Session.AUTO_ACKNOWLEDGE).createConsumer(queue);
        equal(null, first.receive(50));
        equal(null, first.receiveNoWait());
        send(queue, "1", "2");
        expect(second, "1");
        expect(first, "2");
    }

    public void browser() throws Exception {
        equal(List.of(), browse(null));
        send(queue, "1", "2");
        equal(List.of("1", "2"), browse(null));
        expectOnly(queue, "1", "2");
    }

    /** Returns the destination as a responder on another connection sees it. */
    Destination replyAddress(Destination replyTo, Session responder) throws Exception {
        Message request = text("ping");
        request.setJMSReplyTo(replyTo);
        send(queue, request);
        return next(responder.createConsumer(queue)).getJMSReplyTo();
    }

    void requestAndReply(Destination replyTo) throws Exception {
        Session responder = session(connectAs(null));
        MessageConsumer replies = session.createConsumer(replyTo);
        send(responder, replyAddress(replyTo, responder), "pong");
        expect(replies, "pong");
        replies.close();
    }

    public void temporaryQueue() throws Exception {
        TemporaryQueue replies = session.createTemporaryQueue();
        requestAndReply(replies);
        replies.delete();
    }

    public void temporaryTopic() throws Exception {
        TemporaryTopic replies = session.createTemporaryTopic();
        requestAndReply(replies);
        replies.delete();
    }

    public void temporaryQueueIsPrivate() throws Exception {
        Session responder = session(connectAs(null));
        Destination replyTo = replyAddress(session.createTemporaryQueue(), responder);
        fails(JMSException.class, () -> responder.createConsumer(replyTo));
    }

    public void responderOutlivesRequesterTimeout() throws Exception {
        Session responder = session(connectAs(null));
        Destination replyTo = replyAddress(session.createTemporaryQueue(), responder);
        connection.close();
        try {
            send(responder, replyTo, "too late");
        } catch (JMSException expected) {
            // It depends on whether the client has heard of the deletion yet.
        }
        Queue other = responder.createQueue(name + ".other");
        send(responder, other, "still working");
        expect(responder.createConsumer(other), "still working");
    }
}
