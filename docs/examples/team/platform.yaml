# The platform team applies this in the namespace `mq`. It gives the namespace `shop` a virtual host.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  members: 3
  storage: {size: 1Gi}
  listeners:
    kafkaTLS: {enabled: true}
    mqtts: {enabled: true}
  rollout:
    canary: {}
  topology:
    namespaces:
    - {name: shop, vhosts: [shop]}
---
apiVersion: holdfast.dev/v1beta1
kind: Vhost
metadata: {name: shop}
spec:
  cluster: {name: orders}
  name: shop
