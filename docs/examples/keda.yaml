# Scales the Deployment billing by the length of the queue invoices. Needs KEDA, and the chart's topology.enabled.
apiVersion: holdfast.dev/v1beta1
kind: User
metadata: {name: keda}
spec:
  cluster: {name: orders}
  tags: [management]
---
# KEDA sees the queues of the virtual host, but can neither publish nor consume.
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: keda}
spec:
  cluster: {name: orders}
  vhost: /
  userReference: {name: keda}
  permissions: {configure: ^$, write: ^$, read: ^$}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata: {name: orders}
spec:
  secretTargetRef:
  - {parameter: host, name: keda-user-credentials, key: httpUri}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: billing}
spec:
  scaleTargetRef: {name: billing}
  maxReplicaCount: 20
  triggers:
  - type: rabbitmq
    authenticationRef: {name: orders}
    metadata:
      protocol: http
      vhostName: /
      queueName: invoices
      mode: QueueLength
      value: "100"    # messages for each replica
