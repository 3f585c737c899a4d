// Relays messages with rhea. Arguments: the virtual host, ports.
const [vhost, ...ports] = process.argv.slice(2);
const connection = require("rhea").connect({
  username: "guest",
  password: "guest",
  hostname: `vhost:${vhost}`,
  connection_details: (attempt) => ({ host: "127.0.0.1", port: ports[attempt % ports.length] }),
});
const sender = connection.open_sender("/queues/out");
const originals = new WeakMap();
connection.open_receiver({ source: "/queues/in", autoaccept: false, credit_window: 5 });
connection.on("message", ({ message, delivery }) => originals.set(sender.send({ body: message.body }), delivery));
connection.on("accepted", ({ delivery }) => originals.get(delivery).accept());
connection.on("disconnected", () => {});
