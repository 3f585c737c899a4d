"""Replies without a queue: `amq.rabbitmq.reply-to`."""

from pika import spec

from steps import Cases, Reply, WithReplyName, bind, cancel, confirm, consume, delete, get, on, other, publish, purge, queue, wait

HERE = "amq.rabbitmq.reply-to"
ASK = [queue(), consume(HERE, no_ack=True), publish(reply_to=HERE, correlation_id="1")]

CASES: Cases = {
    "answer": [*ASK, on(2, get(), Reply(b"one"), Reply(b"two")), wait(2)],
    "answer-other-connection": [*ASK, other(get(), Reply(b"one")), wait()],
    "answer-with-confirms": [*ASK, on(2, get(), confirm(), Reply(b"one")), wait()],
    "answer-after-cancel": [*ASK, on(2, get()), cancel(), on(2, confirm(), Reply(b"late"))],
    "answer-after-close": [*ASK, on(2, get()), spec.Channel.Close(200, "", 0, 0), on(2, confirm(), Reply(b"late"))],
    "without-consumer": [queue(), publish(reply_to=HERE), queue(passive=True)],
    "consumer-of-another-channel": [queue(), on(2, consume(HERE, no_ack=True)), publish(reply_to=HERE), queue(passive=True)],
    "with-acknowledgements": [consume(HERE)],
    "consume-twice": [consume(HERE, "a", no_ack=True), consume(HERE, "b", no_ack=True)],
    "consume-again": [
        consume(HERE, "a", no_ack=True),
        cancel("a"),
        consume(HERE, "b", no_ack=True),
        queue(),
        publish(reply_to=HERE),
        on(2, get(), Reply(b"one")),
        wait(),
    ],
    "consume-exclusive": [consume(HERE, no_ack=True, exclusive=True)],
    "consume-server-named-tag": [consume(HERE, "", no_ack=True)],
    "cancel": [consume(HERE, no_ack=True), cancel(), cancel()],
    "declare": [queue(HERE)],
    "declare-passive": [queue(HERE, passive=True)],
    "declare-passive-gone": [queue(HERE + ".nobody", passive=True)],
    "declare-gone": [queue(HERE + ".nobody")],
    "declare-address": [*ASK, on(2, get(), WithReplyName(queue))],
    "declare-address-after-cancel": [*ASK, on(2, get()), cancel(), on(2, WithReplyName(queue))],
    "answer-by-cc": [*ASK, on(2, get(), WithReplyName(lambda to: publish("nobody", headers={"CC": [to]}))), wait()],
    "answer-by-bcc": [*ASK, on(2, get(), WithReplyName(lambda to: publish("nobody", headers={"BCC": [to]}))), wait()],
    "get": [get(HERE)],
    "delete": [delete(HERE)],
    "purge": [purge(HERE)],
    "bind": [bind(HERE, "amq.direct", "k")],
    "publish-to-the-name": [confirm(), publish(HERE)],
    "publish-to-the-name-mandatory": [confirm(), publish(HERE, mandatory=True)],
    "publish-to-nobody-mandatory": [confirm(), publish(HERE + ".nobody", mandatory=True)],
    "other-reply-to-is-kept": [queue(), publish(reply_to="elsewhere"), get()],
    "through-an-exchange": [
        queue(),
        bind("q", "amq.direct", "k"),
        consume(HERE, no_ack=True),
        publish("@amq.direct", key="k", reply_to=HERE),
        on(2, get(), Reply(b"one")),
        wait(),
    ],
}
