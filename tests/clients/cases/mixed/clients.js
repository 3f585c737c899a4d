// What javascript.py runs, in Chromium and in Node. Each function returns what its client has received.

function withinPatience(work) {
  return new Promise((resolve, reject) => {
    setTimeout(reject, 30_000, new Error("timed out")).unref?.();
    work(reject).then(resolve, reject);
  });
}

/** A body is a text, or a list of bytes. */
globalThis.stompEcho = ({ url, host, from, to, body }) =>
  withinPatience(async (fail) => {
    const client = new StompJs.Client({
      brokerURL: url,
      connectHeaders: { host, login: "guest", passcode: "guest" },
      splitLargeFrames: true,
      onStompError: (frame) => fail(new Error(`${frame.headers.message} ${frame.body}`)),
    });
    const withReceipt = (send) =>
      new Promise((done) => {
        client.watchForReceipt("r", done);
        send({ receipt: "r" });
      });
    await new Promise((onConnect) => Object.assign(client, { onConnect }).activate());
    const arrival = Promise.withResolvers();
    await withReceipt((headers) => client.subscribe(from, arrival.resolve, { ack: "client", ...headers }));
    const isText = typeof body === "string";
    client.publish({ destination: to, ...(isText ? { body } : { binaryBody: Uint8Array.from(body) }) });
    const message = await arrival.promise;
    await withReceipt((headers) => message.ack(headers));
    await client.deactivate();
    return isText ? message.body : [...message.binaryBody];
  });

/** A persistent session gets a message of each QoS that was published while it was offline. */
globalThis.mqttResume = ({ url, host, protocolVersion }) =>
  withinPatience(async (fail) => {
    const login = { username: `${host}:guest`, password: "guest", protocolVersion, reconnectPeriod: 0 };
    const id = `c${Math.random()}`;
    const session = { ...login, clientId: id, clean: false, properties: { sessionExpiryInterval: 99 } };
    const first = await mqtt.connectAsync(url, session);
    await first.subscribeAsync(`${id}/+`, { qos: 2 });
    await first.endAsync();
    const writer = await mqtt.connectAsync(url, login);
    for (const qos of [0, 1, 2]) await writer.publishAsync(`${id}/${qos}`, "é", { qos });
    const got = [];
    const second = mqtt.connect(url, session).on("error", fail);
    await new Promise((done) => second.on("message", (_, body, { qos }) => got.push(`${body}${qos}`) === 3 && done()));
    await Promise.all([writer.endAsync(), second.endAsync()]);
    return got.join();
  });
