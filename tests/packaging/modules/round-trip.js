// Starts the given image with Testcontainers, and prints a message that has passed through it.

const { RabbitMQContainer } = require("@testcontainers/rabbitmq");
const amqp = require("amqplib");

async function main() {
  const broker = await new RabbitMQContainer(process.argv[2]).withStartupTimeout(120_000).start();
  const connection = await amqp.connect(broker.getAmqpUrl());
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue("orders");
  channel.sendToQueue("orders", Buffer.from("hello"));
  await channel.waitForConfirms();
  console.log((await channel.get("orders")).content.toString());
  await connection.close();
  await broker.stop();
}

main();
