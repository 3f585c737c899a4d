# A cluster with a shovel that fetches the queue "orders" of a broker in another region, over TLS. First create the Secret:
#   kubectl create secret generic eu2 --from-file=ca.crt --from-literal=password=...
# Then the definitions, which hold no password:
#   cat > definitions.json <<'END'
#   {"parameters": [{"vhost": "/", "component": "shovel", "name": "from-eu2", "value": {
#     "src-uri": "amqps://shovel@eu2.mq.example.com?cacertfile=eu2/ca.crt&password_file=eu2/password", "src-queue": "orders",
#     "dest-uri": "amqp://", "dest-queue": "orders"}}]}
#   END
#   kubectl create configmap orders-definitions --from-file=definitions.json
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  definitions: {configMapName: orders-definitions}
  shovels:
    secretNames: [eu2]
    # Policymakers may point links at these brokers too. Administrators need no entry for them.
    allow: ["*.mq.example.com:5671", "10.8.0.0/16:5672"]
---
# The same cluster from a backup, after the original is gone. Without resumeAfterRestore its shovel would stay paused.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders-again}
spec:
  bootstrap: {recovery: {backup: {name: nightly}}}
  shovels:
    secretNames: [eu2]
    allow: ["*.mq.example.com:5671", "10.8.0.0/16:5672"]
    resumeAfterRestore: true
