apiVersion: holdfast.dev/v1beta1
kind: User
metadata: {name: checkout}
spec:
  cluster: {name: orders}
---
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: checkout}
spec:
  cluster: {name: orders}
  vhost: /
  userReference: {name: checkout}
  permissions: {write: ^amq\.default$, read: ^billing$}
---
apiVersion: holdfast.dev/v1beta1
kind: Queue
metadata: {name: billing}
spec:
  cluster: {name: orders}
  name: billing
  durable: true
