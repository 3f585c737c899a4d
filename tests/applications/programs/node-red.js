// /// application
// npm = ["node-red@4.1.0"]
// run = 'node "$PROGRAM"'
// input = "mqtt"
// queue = "mqtt-subscription-shopqos1"
// ///

// A flow from a persistent session to a file.
const fs = require("node:fs");
const RED = require("node-red");

const session = { clientid: "shop", cleansession: false, sessionExpiry: 3600, autoUnsubscribe: false };
const broker = { broker: "127.0.0.1", port: process.env.MQTT_PORT, protocolVersion: "5", ...session };
const nodes = [
  { id: "orders", type: "mqtt in", broker: "holdfast", topic: "orders/#", qos: "1", datatype: "utf8", wires: [["results"]] },
  { id: "results", type: "file", filename: "results", filenameType: "str", appendNewline: true, overwriteFile: "false" },
];
const flow = [{ id: "flow", type: "tab" }, { id: "holdfast", type: "mqtt-broker", ...broker }, ...nodes.map((node) => ({ z: "flow", x: 0, y: 0, ...node }))];
fs.writeFileSync("flows.json", JSON.stringify(flow));
RED.init({ userDir: process.cwd(), flowFile: "flows.json", httpAdminRoot: false, httpNodeRoot: false, mqttReconnectTime: 1000, telemetry: { enabled: false } });
RED.start();
process.on("SIGTERM", () => RED.stop().then(() => process.exit()));
