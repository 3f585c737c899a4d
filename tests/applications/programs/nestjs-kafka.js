// /// application
// npm = ["@nestjs/microservices@12.1.1", "@nestjs/core@12.1.1", "@nestjs/common@12.1.1", "kafkajs@2.2.4"]
// run = 'node "$PROGRAM"'
// input = "kafka"
// output = "kafka"
// ///

// A microservice that emits an event for each that it gets. Decorators are applied as functions, so nothing is compiled.
const { Controller, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { ClientProxyFactory, EventPattern, Transport } = require("@nestjs/microservices");

const options = { client: { brokers: [process.env.KAFKA] }, consumer: { groupId: "shop" }, subscribe: { fromBeginning: true } };
const client = ClientProxyFactory.create({ transport: Transport.KAFKA, options: { client: options.client, producerOnlyMode: true } });

class Orders {
  process(order) {
    return client.emit("results", order);
  }
}
class Shop {}
EventPattern("orders")(Orders.prototype, "process", Object.getOwnPropertyDescriptor(Orders.prototype, "process"));
Controller()(Orders);
Module({ controllers: [Orders] })(Shop);
NestFactory.createMicroservice(Shop, { transport: Transport.KAFKA, options }).then((service) => service.enableShutdownHooks().listen());
