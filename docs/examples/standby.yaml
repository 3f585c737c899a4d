# The primary. Its bucket must outlive its region. The Secrets are as in archive.yaml.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  archive:
    store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys}
    handOver: false # Change it to true for a switchover.
---
# Its standby, for the Kubernetes cluster of another region, with copies of the Secrets.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders-dr}
spec:
  standby:
    store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys}
    promote: Never # Change it to Switchover, Failover or ForcedFailover once the standby follows.
  # It begins with the promotion.
  archive:
    store: {url: "s3://my-bucket/orders-dr", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys}
