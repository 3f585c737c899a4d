# A new cluster that begins with a backup. `kubectl get mqb` lists the backups.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders-again}
spec:
  bootstrap: {recovery: {backup: {name: before-the-upgrade}}}
---
# One queue of that backup, under a new name in the running cluster.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: invoices-before}
spec:
  cluster: {name: orders}
  from: {backup: {name: before-the-upgrade}}
  queue: {vhost: /, name: invoices, newName: invoices-before}
