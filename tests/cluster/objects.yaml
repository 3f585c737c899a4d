# The first objects of the local cluster: its storage classes, and the rights of its DNS server.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
# Kubernetes cannot delete these volumes. `cluster volumes` empties the released ones and offers them again.
reclaimPolicy: Retain
---
# Like `local`, but each volume is a file system of its own, and can fill up.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: small
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Retain
---
# Volumes that support snapshots, provided by the driver in tests/csi.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.holdfast.dev
spec:
  attachRequired: false
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: holdfast-csi
provisioner: csi.holdfast.dev
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
---
# Snapshots that capture all files at the same instant.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: holdfast-atomic
driver: csi.holdfast.dev
deletionPolicy: Delete
parameters: {mode: atomic}
---
# Snapshots that copy live files slowly, like a driver that runs `tar`.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: holdfast-torn
driver: csi.holdfast.dev
deletionPolicy: Delete
parameters: {mode: torn, rateMiBPerSecond: "20"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: local-cluster-dns
rules:
- apiGroups: [""]
  resources: [services, namespaces, pods]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: local-cluster-dns
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: local-cluster-dns}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: system:coredns}
