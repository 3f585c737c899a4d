import jakarta.jms.*;

/** Topics, durable subscriptions and client ids. */
public class TopicCases extends Case {
    public void eachSubscriberGetsLaterMessages() throws Exception {
        send(topic, "before");
        MessageConsumer first = session.createConsumer(topic), second = session(connectAs(null)).createConsumer(topic);
        send(topic, "1", "2");
        expect(first, "1", "2");
        expect(second, "1", "2");
    }

    public void wildcardTopics() throws Exception {
        MessageConsumer one = session.createConsumer(session.createTopic(name + ".*"));
        MessageConsumer all = session.createConsumer(session.createTopic(name + ".>"));
        send(session.createTopic(name + ".eu.paid"), "deep");
        send(session.createTopic(name + ".eu"), "flat");
        expect(one, "flat");
        expect(all, "deep", "flat");
    }

    public void noLocal() throws Exception {
        MessageConsumer consumer = session.createConsumer(topic, null, true);
        send(topic, "own");
        send(session(connectAs(null)), topic, "foreign");
        expect(consumer, "foreign");
    }

    public void durableNoLocal() throws Exception {
        Session named = session(connectAs(name));
        MessageConsumer consumer = named.createDurableSubscriber(topic, "s", null, true);
        send(named, topic, "own");
        send(topic, "foreign");
        expect(consumer, "foreign");
    }

    /** Leaves a subscription with a waiting message, and connects again. */
    Session afterAbsence(Topic subscribed) throws Exception {
        Connection first = connectAs(name);
        session(first).createDurableSubscriber(subscribed, "s");
        first.close();
        send(topic, "waiting");
        return session(connectAs(name));
    }

    public void durableSubscription() throws Exception {
        expect(afterAbsence(topic).createDurableSubscriber(topic, "s"), "waiting");
    }

    public void unsubscribe() throws Exception {
        Session named = afterAbsence(topic);
        named.unsubscribe("s");
        MessageConsumer consumer = named.createDurableSubscriber(topic, "s");
        send(topic, "new");
        expect(consumer, "new");
    }

    public void unsubscribeUnknown() throws Exception {
        fails(InvalidDestinationException.class, () -> session(connectAs(name)).unsubscribe("unknown"));
    }

    public void anotherTopicReplacesSubscription() throws Exception {
        Topic other = session.createTopic(name + ".other");
        MessageConsumer consumer = afterAbsence(topic).createDurableSubscriber(other, "s");
        send(topic, "old");
        send(other, "new");
        expect(consumer, "new");
    }

    public void anotherSelectorReplacesSubscription() throws Exception {
        MessageConsumer consumer = afterAbsence(topic).createDurableSubscriber(topic, "s", "n IS NULL", false);
        send(topic, text("excluded", "n", 1), text("new"));
        expect(consumer, "new");
    }

    public void activeSubscriptionIsProtected() throws Exception {
        Session named = session(connectAs(name));
        MessageConsumer consumer = named.createDurableSubscriber(topic, "s");
        fails(Exception.class, () -> named.createDurableSubscriber(topic, "s"));
        fails(JMSException.class, () -> named.unsubscribe("s"));
        send(topic, "1");
        expect(consumer, "1");
    }

    public void clientIdIsUnique() throws Exception {
        Connection first = connectAs(name);
        fails(InvalidClientIDException.class, () -> connectAs(name));
        send(session(first), queue, "still connected");
        first.close();
        expect(session(connectAs(name)).createConsumer(queue), "still connected");
    }
}
