// /// application
// npm = ["moleculer@0.15.2", "amqplib@0.10.9"]
// run = 'node "$PROGRAM"'
// input = "amqp"
// send = 'node "$PROGRAM" "$@"'
// queue = "MOL.EVENTB.shop.order"
// ///

// A service that gets balanced events through the AMQP transporter. The sender is another node.
const fs = require("node:fs");
const { ServiceBroker } = require("moleculer");

const orders = process.argv.slice(2);
const options = { url: process.env.AMQP_URL, queueOptions: { durable: true }, messageOptions: { persistent: true } };
const broker = new ServiceBroker({ transporter: { type: "AMQP", options }, disableBalancer: true });

async function main() {
  if (!orders.length) broker.createService({ name: "shop", events: { order: (context) => fs.appendFileSync("results", `${context.params}\n`) } });
  await broker.start();
  for (const order of orders) await broker.emit("order", order, { groups: ["shop"] });
  if (orders.length) await broker.stop();
}
main();
