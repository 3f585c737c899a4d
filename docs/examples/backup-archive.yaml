# Backups in an object store. They need no CSI driver, and outlive this Kubernetes cluster. First create the Secrets:
#   kubectl create secret generic s3-keys --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
#   kubectl create secret generic archive-keys --from-literal=k1="$(openssl rand -base64 32)"
# Keep a copy of archive-keys elsewhere: without it nobody can read the archive.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  archive:
    store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
    encryption: {secretName: archive-keys}
---
# A backup each night, which is proven by restoring it.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueBackupSchedule
metadata: {name: nightly}
spec:
  cluster: {name: orders}
  schedule: "0 3 * * *"
  backup: {method: Archive}
  retention: {daily: 7, weekly: 4}
  verification: {every: 1}
---
# One now. The store keeps it until `holdfast-broker archive release` releases it.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueBackup
metadata:
  name: before-the-upgrade
  annotations: {holdfast.dev/deletion-protection: "true"} # With the chart's deletionProtection.enabled.
spec:
  cluster: {name: orders}
  method: Archive
