// /// application
// npm = ["@golevelup/nestjs-rabbitmq@9.0.2"]
// run = 'node "$PROGRAM"'
// input = "amqp"
// output = "amqp"
// ///

// A service with golevelup's module, which uses amqp-connection-manager. Its first attempt at every fifth order fails.
const { AmqpConnection, RabbitMQModule, RabbitSubscribe } = require("@golevelup/nestjs-rabbitmq");
const { Inject, Injectable, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");

class Orders {
  tried = new Set();

  constructor(connection) {
    this.connection = connection;
  }

  async process(order) {
    if (order.n % 5 === 0 && !this.tried.has(order.n) && this.tried.add(order.n)) throw new Error("the first attempt fails");
    await this.connection.publish("amq.direct", "results", order, { persistent: true });
  }
}
class Shop {}
const subscription = { exchange: "shop", routingKey: "orders.#", queue: "orders" };
RabbitSubscribe(subscription)(Orders.prototype, "process", Object.getOwnPropertyDescriptor(Orders.prototype, "process"));
Inject(AmqpConnection)(Orders, undefined, 0);
Injectable()(Orders);
Module({ imports: [RabbitMQModule.forRoot({ uri: process.env.AMQP_URL, exchanges: [{ name: "shop", type: "topic" }] })], providers: [Orders] })(Shop);
NestFactory.createApplicationContext(Shop).then((service) => service.enableShutdownHooks());
