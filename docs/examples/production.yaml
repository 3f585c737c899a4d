# What docs/production.md explains. Change the image, the storage class and the zones to yours, and create the Secret:
#   kubectl create secret generic orders-definitions --from-file=definitions.json
apiVersion: holdfast.dev/v1alpha1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  members: 3
  image: registry.example/holdfast/broker:0.2.0
  storage: {size: 100Gi, storageClassName: fast, deletionPolicy: Retain}
  placement:
    zones: [zone-a, zone-b, zone-c]
  replication: {factor: 3}
  resources:
    requests: {cpu: "2", memory: 4Gi}
    limits: {memory: 4Gi}
  health: {replaceMembers: true, replaceAfterSeconds: 600}
  definitions: {secretName: orders-definitions}
  pod:
    metadata:
      labels: {team: orders}
