// A client of transactions.py, with KafkaJS. It writes each line in a transaction, which an empty line commits.
const readline = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");

async function main(address, topic) {
  const producer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).producer({ transactionalId: topic });
  await producer.connect();
  let transaction;
  for await (const value of readline.createInterface({ input: process.stdin })) {
    if (value) {
      transaction = await producer.transaction();
      await transaction.send({ topic, messages: [{ value }] });
    } else {
      await transaction.commit();
    }
    console.log("done");
  }
}

main(...process.argv.slice(2));
