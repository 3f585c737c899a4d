apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  members: 3
  storage: {size: 1Gi}
