// /// application
// npm = ["@nestjs/microservices@12.1.1", "@nestjs/core@12.1.1", "@nestjs/common@12.1.1", "mqtt@5.17.0"]
// run = 'node "$PROGRAM"'
// input = "mqtt"
// queue = "mqtt-subscription-shopqos1"
// ///

// A microservice with a persistent session. Decorators are applied as functions, so nothing is compiled.
const fs = require("node:fs");
const { Controller, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { EventPattern, Transport } = require("@nestjs/microservices");

const options = { url: `mqtt://127.0.0.1:${process.env.MQTT_PORT}`, clientId: "shop", clean: false, subscribeOptions: { qos: 1 }, maxConnectionAttempts: -1 };

class Orders {
  process(order) {
    fs.appendFileSync("results", `${JSON.stringify(order)}\n`);
  }
}
class Shop {}
EventPattern("orders/+")(Orders.prototype, "process", Object.getOwnPropertyDescriptor(Orders.prototype, "process"));
Controller()(Orders);
Module({ controllers: [Orders] })(Shop);
NestFactory.createMicroservice(Shop, { transport: Transport.MQTT, options }).then((service) => service.enableShutdownHooks().listen());
