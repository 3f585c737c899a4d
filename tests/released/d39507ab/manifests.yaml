# What this release added to the kinds of ee771676: fields, values, and the plugin's annotations. Each later release accepts all of it, in both versions.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata:
  name: orders
  annotations:
    kubectl.holdfast.dev/restart: "2027-01-15T09:41:07Z"
    kubectl.holdfast.dev/restart-member: orders-1-0@2027-01-15T09:41:07Z
    kubectl.holdfast.dev/replace-member: orders-2-0@2027-01-15T09:41:07Z
spec:
  activemqCompatibility: true
  rabbitmqCompatibility: "4.3"
  logLevel: INFO
  listeners:
    openwire: {enabled: true, defaultVhost: shop, anonymousUser: legacy}
    openwireTLS: {enabled: true, defaultVhost: shop, anonymousUser: legacy}
    service:
      type: NodePort
      nodePorts: {openwire: 31616, openwireTLS: 31617}
    additionalServices:
    - {name: jms, type: NodePort, listeners: [openwire, openwireTLS], nodePorts: {openwire: 30616, openwireTLS: 30617}}
---
apiVersion: holdfast.dev/v1alpha1
kind: MessageQueueCluster
metadata: {name: orders-again}
spec:
  activemqCompatibility: false
  rabbitmqCompatibility: "3.13"
  logLevel: Warning
  bootstrap:
    recovery: {backup: {name: nightly}, offsetGap: 0}
---
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders-dr}
spec:
  standby:
    store: {url: "s3://my-bucket/orders", region: eu-north-1, secretName: s3-keys}
    offsetGap: 1000000
  archive:
    store: {url: "s3://my-bucket/orders-dr", region: eu-north-1, secretName: s3-keys}
---
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: clicks}
spec:
  cluster: {name: orders}
  from: {backup: {name: nightly}}
  topic: {name: clicks, newName: clicks}
  offsetGap: 1000000000000000
---
apiVersion: holdfast.dev/v1alpha1
kind: MessageQueueRecovery
metadata: {name: orders}
spec: {cluster: {name: orders}, offsetGap: 0}
---
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueBackupSchedule
metadata: {name: nightly}
spec: {cluster: {name: orders}, schedule: "0 2 * * *", deleteRetainedSnapshots: true}
---
# `permissions` is no longer required.
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: billing}
spec:
  cluster: {name: orders}
  vhost: shop
  userReference: {name: billing}
  acls:
  - resource: {type: topic, name: orders, patternType: literal}
    operations: [Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs]
    type: allow
    host: "*"
  - resource: {type: group, name: billing., patternType: prefix}
    operation: Read
  - resource: {type: transactionalId, name: "*"}
    operation: All
  - resource: {type: cluster}
    operations: [IdempotentWrite]
---
apiVersion: holdfast.dev/v1alpha1
kind: Permission
metadata: {name: no-acls}
spec: {cluster: {name: orders}, vhost: shop, user: importer, permissions: {read: ^orders$}, acls: []}
