apiVersion: holdfast.dev/v1beta1
kind: Vhost
metadata: {name: shop}
spec:
  cluster: {name: orders}
  name: shop
  defaultQueueType: quorum
---
# The operator generates a password, and writes the Secret checkout-user-credentials.
apiVersion: holdfast.dev/v1beta1
kind: User
metadata: {name: checkout}
spec:
  cluster: {name: orders}
  # Only because the application of this example uses HTTP. AMQP clients need no tag.
  tags: [management]
---
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: checkout}
spec:
  cluster: {name: orders}
  vhost: shop
  userReference: {name: checkout}
  permissions: {write: ^events$, read: ^billing$}
---
apiVersion: holdfast.dev/v1beta1
kind: Exchange
metadata: {name: events}
spec:
  cluster: {name: orders}
  vhost: shop
  name: events
  type: topic
  durable: true
---
apiVersion: holdfast.dev/v1beta1
kind: Queue
metadata: {name: billing}
spec:
  cluster: {name: orders}
  vhost: shop
  name: billing
  durable: true
---
apiVersion: holdfast.dev/v1beta1
kind: Binding
metadata: {name: billing}
spec:
  cluster: {name: orders}
  vhost: shop
  source: events
  destination: billing
  destinationType: queue
  routingKey: order.created
---
# A policy can change later, and the arguments of a queue cannot.
apiVersion: holdfast.dev/v1beta1
kind: Policy
metadata: {name: billing}
spec:
  cluster: {name: orders}
  vhost: shop
  name: billing
  pattern: ^billing$
  applyTo: queues
  definition: {max-length: 100000, overflow: reject-publish}
