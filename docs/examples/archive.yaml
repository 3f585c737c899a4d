# A cluster that can be restored to any second of the last two weeks. First create the Secrets:
#   kubectl create secret generic s3-keys --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
#   kubectl create secret generic archive-keys --from-literal=k1="$(openssl rand -base64 32)"
# Keep a copy of archive-keys elsewhere: without it nobody can read the archive.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  archive:
    store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys, activeKey: k1}
    retentionDays: 14
---
# A new cluster with what "orders" had at a time. It only reads that archive, and writes its own to another URL.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders-0941}
spec:
  bootstrap:
    recovery:
      archive:
        store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
        encryption: {secretName: archive-keys}
        time: "2026-12-24T09:41:07Z"
  archive:
    store: {url: "s3://my-bucket/orders-0941", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys, activeKey: k1}
---
# With the role of the service account "billing" (IRSA) instead of keys.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: billing}
spec:
  inheritedMetadata:
    annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/billing-archive"}
  archive:
    store: {url: "s3://my-bucket/billing", region: eu-north-1, credentials: Ambient}
---
# In a folder of the ReadWriteMany claim "nfs".
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: jobs}
spec:
  archive:
    store: {url: "file:///jobs", claimName: nfs}
