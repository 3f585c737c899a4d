# Three members, on volumes of the default storage class.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  members: 3
  storage: {size: 10Gi}
