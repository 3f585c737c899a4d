# A backup each night, which is proven by restoring it, and one now. The cluster's storage must be able to take snapshots.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueBackupSchedule
metadata: {name: nightly}
spec:
  cluster: {name: orders}
  schedule: "0 3 * * *"
  timeZone: Europe/Zurich
  retention: {daily: 7, weekly: 4}
  verification: {every: 1}
---
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueBackup
metadata:
  name: before-the-upgrade
  annotations: {holdfast.dev/deletion-protection: "true"} # With the chart's deletionProtection.enabled.
spec:
  cluster: {name: orders}
