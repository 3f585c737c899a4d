# A queue as it was just before it was purged or deleted, from the cluster's own archive, under a new name.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: bills-0941}
spec:
  cluster: {name: orders}
  from: {archive: {time: "2026-12-24T09:41:07Z"}}
  queue: {vhost: /, name: bills, newName: bills-0941}
---
# A virtual host from the latest point of another cluster's archive. It is too large for the node's disk.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: shop-from-eu2}
spec:
  cluster: {name: orders}
  from:
    archive:
      store: {url: "s3://my-bucket/orders-eu2", region: eu-north-1, secretName: s3-keys}
      encryption: {secretName: archive-keys}
    scratchSize: 50Gi
  vhost: {name: shop, newName: shop-eu2}
---
# After a failover to the standby orders-dr: the messages that only the former primary had, appended to their queues.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: lost-seconds}
spec:
  cluster: {name: orders-dr}
  from: {archive: {afterFailover: true}}
  lostMessages: {}
