// /// application
// npm = ["rascal@21.0.1", "amqplib@0.10.9"]
// run = 'node "$PROGRAM"'
// input = "amqp"
// output = "amqp"
// ///

// Rascal declares the topology. The first attempt at every fifth order fails, and the strategy `republish` retries it.
const { BrokerAsPromised, withDefaultConfig } = require("rascal");

const vhost = {
  connection: { url: process.env.AMQP_URL.replace("/%2F", "/") },
  exchanges: { "amq.direct": { assert: false } },
  queues: ["orders"],
  publications: { results: { exchange: "amq.direct", routingKey: "results" } },
  subscriptions: { orders: { queue: "orders" } },
};

async function main() {
  const broker = await BrokerAsPromised.create(withDefaultConfig({ vhosts: { "/": vhost } }));
  broker.on("error", console.error);
  process.on("SIGTERM", () => broker.shutdown());
  const orders = await broker.subscribe("orders");
  orders.on("error", console.error).on("message", async (message, order, settle) => {
    const retry = (error) => settle(error, { strategy: "republish" });
    if (order.n % 5 === 0 && !message.properties.headers.rascal.recovery) return retry(new Error("the first attempt fails"));
    const publication = await broker.publish("results", order);
    publication.on("success", () => settle()).on("error", retry);
  });
}
main();
