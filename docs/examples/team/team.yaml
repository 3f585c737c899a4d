# All that a team applies in its namespace `shop`. The result is the Secret `checkout-user-credentials`.
apiVersion: holdfast.dev/v1beta1
kind: Topic
metadata: {name: payments}
spec:
  cluster: {name: orders, namespace: mq}
  vhost: shop
  name: payments
  partitions: 3
  config:
    retention.ms: 86400000
---
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: checkout}
spec:
  cluster: {name: orders, namespace: mq}
  vhost: shop
  userReference: {name: checkout}
  # The Kafka topic and the consumer group `checkout`; MQTT's topics, and the queues of its sessions.
  permissions:
    configure: ^mqtt-subscription-
    write: ^(payments|amq\.topic)$|^mqtt-subscription-
    read: ^(payments|checkout|amq\.topic)$|^mqtt-subscription-
---
apiVersion: holdfast.dev/v1beta1
kind: User
metadata: {name: checkout}
spec:
  cluster: {name: orders, namespace: mq}
  secretTemplate:
    labels: {app: checkout}
