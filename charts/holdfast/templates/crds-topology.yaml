{{- /* Generated from ../../../crds by `make crds`. */ -}}
{{- if and .Values.crds.enabled (.Values.topology).enabled }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: vhosts.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Vhost
    plural: vhosts
    shortNames:
    - mqvhost
    singular: vhost
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.name
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A virtual host of a MessageQueueCluster. holdfast.dev/v1beta1 has the same
          fields, and describes them.
        properties:
          spec:
            properties:
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              defaultQueueType:
                enum:
                - classic
                - quorum
                - stream
                - null
                nullable: true
                type: string
              deleteIfEmpty:
                default: true
                type: boolean
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              limits:
                nullable: true
                properties:
                  connections:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  publishBytesPerSecond:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  publishMessagesPerSecond:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  queues:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  readBytesPerSecond:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  storedBytes:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                type: object
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              tags:
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 50
                type: array
              tracing:
                type: boolean
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Vhost
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.name
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A virtual host of a MessageQueueCluster.
        properties:
          spec:
            description: A virtual host of a MessageQueueCluster.
            properties:
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              defaultQueueType:
                description: The type of new queues that name none.
                enum:
                - classic
                - quorum
                - stream
                - null
                nullable: true
                type: string
              deleteIfEmpty:
                default: true
                description: >-
                  Delete it only while none of its queues and streams holds a message. With
                  false, the messages are deleted too.
                type: boolean
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              limits:
                description: |-
                  A limit that is negative is removed. So is a missing one, unless the cluster's `spec.topology` sets it. Not for
                  teams.
                nullable: true
                properties:
                  connections:
                    description: Maximum connections.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  publishBytesPerSecond:
                    description: "Publishers are throttled to this many bytes a second, on all members together: a quantity such as `5Mi`."
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  publishMessagesPerSecond:
                    description: >-
                      Publishers are throttled to this many messages a second, on all members
                      together.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  queues:
                    description: Maximum queues.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  readBytesPerSecond:
                    description: "Consumers are throttled to this many bytes a second, on all members together: a quantity such as `20Mi`."
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  storedBytes:
                    description: |-
                      Maximum size of all its messages, without replicas: a quantity such as `10Gi`. At this size, new publishes are
                      rejected or blocked.
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                type: object
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
                - message: "is reserved for the canary: choose another name"
                  rule: self != 'amq.canary'
              tags:
                description: Labels for people and tools.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 50
                type: array
              tracing:
                description: Copy its messages to the exchange `amq.rabbitmq.trace`. Not for teams.
                type: boolean
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Vhost
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: users.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: User
    plural: users
    shortNames:
    - mquser
    singular: user
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.username
      name: User
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A user of a MessageQueueCluster, with a connection Secret for applications.
          holdfast.dev/v1beta1 has the same fields, and describes them.
        properties:
          spec:
            properties:
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              importCredentialsSecret:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              limits:
                nullable: true
                properties:
                  channels:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  connections:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  newProducersPerSecond:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  publishBytesPerSecond:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  publishMessagesPerSecond:
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  readBytesPerSecond:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                type: object
              secretTemplate:
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                type: object
              serviceAccountName:
                maxLength: 169
                nullable: true
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              tags:
                items:
                  enum:
                  - management
                  - policymaker
                  - monitoring
                  - administrator
                  type: string
                maxItems: 10
                type: array
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: set either serviceAccountName or importCredentialsSecret
              rule: "!has(self.serviceAccountName) || !has(self.importCredentialsSecret)"
            - message: "serviceAccountName cannot change: make another object. In Git, commit the change together with a new metadata.name"
              rule: >-
                has(self.serviceAccountName) == has(oldSelf.serviceAccountName) &&
                (!has(self.serviceAccountName) || self.serviceAccountName == oldSelf.serviceAccountName)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: User
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.username
      name: User
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A user of a MessageQueueCluster, with a connection Secret for applications.
        properties:
          spec:
            description: A user of a MessageQueueCluster, with a connection Secret for applications.
            properties:
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              importCredentialsSecret:
                description: >-
                  A Secret with the key `username`, and optionally `password` or `passwordHash`.
                  What is missing is generated.
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              limits:
                description: A limit that is missing or negative is removed.
                nullable: true
                properties:
                  channels:
                    description: Maximum channels.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  connections:
                    description: Maximum connections.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  newProducersPerSecond:
                    description: >-
                      Each Kafka client of the user is throttled to this many new idempotent
                      producers a second.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  publishBytesPerSecond:
                    description: "Publishers are throttled to this many bytes a second, on all members together: a quantity such as `5Mi`."
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                  publishMessagesPerSecond:
                    description: >-
                      Publishers are throttled to this many messages a second, on all members
                      together.
                    format: int32
                    maximum: 2147483647.0
                    nullable: true
                    type: integer
                  readBytesPerSecond:
                    description: "Consumers are throttled to this many bytes a second, on all members together: a quantity such as `20Mi`."
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    pattern: ^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$
                    type: string
                type: object
              secretTemplate:
                description: Labels and annotations for the connection Secret.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: The same rules apply as for `labels`.
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                    - message: >-
                        write each key as team or example.com/team, with at most 63 letters, digits,
                        '-', '_' and '.' after the slash
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                        rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                    description: >-
                      The operator's own take precedence. Keys that begin with `holdfast.dev/` are
                      rejected.
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                    - message: >-
                        write each key as team or example.com/team, with at most 63 letters, digits,
                        '-', '_' and '.' after the slash
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                type: object
              serviceAccountName:
                description: |-
                  A ServiceAccount of this namespace, whose tokens replace the password. The user's name is then
                  `system:serviceaccount:NAMESPACE:NAME`. It cannot change.
                maxLength: 169
                nullable: true
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              tags:
                description: >-
                  What the user may do in the management API and the console. Clients need no
                  tag. Teams have only `management`.
                items:
                  enum:
                  - management
                  - policymaker
                  - monitoring
                  - administrator
                  type: string
                maxItems: 10
                type: array
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: set either serviceAccountName or importCredentialsSecret
              rule: "!has(self.serviceAccountName) || !has(self.importCredentialsSecret)"
            - message: "serviceAccountName cannot change: make another object. In Git, commit the change together with a new metadata.name"
              rule: >-
                has(self.serviceAccountName) == has(oldSelf.serviceAccountName) &&
                (!has(self.serviceAccountName) || self.serviceAccountName == oldSelf.serviceAccountName)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: User
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: permissions.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Permission
    plural: permissions
    shortNames:
    - mqperm
    singular: permission
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          What a user of a MessageQueueCluster may do in one virtual host.
          holdfast.dev/v1beta1 has the same fields, and describes them.
        properties:
          spec:
            properties:
              acls:
                items:
                  properties:
                    host:
                      maxLength: 255
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "must be '*', since hosts are not checked: restrict them with a NetworkPolicy"
                        rule: self == '*'
                    operation:
                      enum:
                      - All
                      - Read
                      - Write
                      - Create
                      - Delete
                      - Alter
                      - Describe
                      - ClusterAction
                      - DescribeConfigs
                      - AlterConfigs
                      - IdempotentWrite
                      - null
                      nullable: true
                      type: string
                    operations:
                      items:
                        enum:
                        - All
                        - Read
                        - Write
                        - Create
                        - Delete
                        - Alter
                        - Describe
                        - ClusterAction
                        - DescribeConfigs
                        - AlterConfigs
                        - IdempotentWrite
                        type: string
                      maxItems: 20
                      minItems: 1
                      type: array
                    resource:
                      properties:
                        name:
                          maxLength: 255
                          minLength: 1
                          nullable: true
                          type: string
                        patternType:
                          enum:
                          - literal
                          - prefix
                          - null
                          nullable: true
                          type: string
                        type:
                          enum:
                          - topic
                          - group
                          - transactionalId
                          - cluster
                          type: string
                      required:
                      - type
                      type: object
                      x-kubernetes-validations:
                      - message: "name is required: write '*' for all"
                        rule: self.type == 'cluster' || has(self.name)
                    type:
                      maxLength: 10
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "must be allow, since deny rules are not enforced: allow only what the user needs"
                        rule: self == 'allow'
                  required:
                  - resource
                  type: object
                  x-kubernetes-validations:
                  - message: set either operations or operation
                    rule: has(self.operation) != has(self.operations)
                maxItems: 900
                nullable: true
                type: array
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              permissions:
                default:
                  configure: ""
                  read: ""
                  write: ""
                properties:
                  configure:
                    default: ""
                    maxLength: 8192
                    type: string
                  read:
                    default: ""
                    maxLength: 8192
                    type: string
                  write:
                    default: ""
                    maxLength: 8192
                    type: string
                type: object
              user:
                maxLength: 255
                minLength: 1
                nullable: true
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              userReference:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - vhost
            type: object
            x-kubernetes-validations:
            - message: set either user or userReference
              rule: has(self.user) != has(self.userReference)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Permission
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: What a user of a MessageQueueCluster may do in one virtual host.
        properties:
          spec:
            description: What a user of a MessageQueueCluster may do in one virtual host.
            properties:
              acls:
                description: |-
                  What the user may do over Kafka, in addition. If this is set, even to an empty list, it replaces the user's
                  ACLs in the virtual host, and Kafka's tools cannot change them.
                items:
                  properties:
                    host:
                      description: Only `*`.
                      maxLength: 255
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "must be '*', since hosts are not checked: restrict them with a NetworkPolicy"
                        rule: self == '*'
                    operation:
                      description: A single operation, instead of `operations`.
                      enum:
                      - All
                      - Read
                      - Write
                      - Create
                      - Delete
                      - Alter
                      - Describe
                      - ClusterAction
                      - DescribeConfigs
                      - AlterConfigs
                      - IdempotentWrite
                      - null
                      nullable: true
                      type: string
                    operations:
                      description: What the user may do with it.
                      items:
                        enum:
                        - All
                        - Read
                        - Write
                        - Create
                        - Delete
                        - Alter
                        - Describe
                        - ClusterAction
                        - DescribeConfigs
                        - AlterConfigs
                        - IdempotentWrite
                        type: string
                      maxItems: 20
                      minItems: 1
                      type: array
                    resource:
                      description: What the rule applies to.
                      properties:
                        name:
                          description: >-
                            A name or a prefix. The literal name `*` matches all. It has no effect for
                            `cluster`.
                          maxLength: 255
                          minLength: 1
                          nullable: true
                          type: string
                        patternType:
                          description: How `name` is matched. The default is `literal`.
                          enum:
                          - literal
                          - prefix
                          - null
                          nullable: true
                          type: string
                        type:
                          description: The kind of resource. `cluster` stands for the virtual host.
                          enum:
                          - topic
                          - group
                          - transactionalId
                          - cluster
                          type: string
                      required:
                      - type
                      type: object
                      x-kubernetes-validations:
                      - message: "name is required: write '*' for all"
                        rule: self.type == 'cluster' || has(self.name)
                    type:
                      description: Only `allow`.
                      maxLength: 10
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "must be allow, since deny rules are not enforced: allow only what the user needs"
                        rule: self == 'allow'
                  required:
                  - resource
                  type: object
                  x-kubernetes-validations:
                  - message: set either operations or operation
                    rule: has(self.operation) != has(self.operations)
                maxItems: 900
                nullable: true
                type: array
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              permissions:
                default:
                  configure: ""
                  read: ""
                  write: ""
                description: >-
                  Regular expressions for the names of queues and exchanges. One that is missing
                  allows nothing.
                properties:
                  configure:
                    default: ""
                    description: What the user may declare and delete.
                    maxLength: 8192
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a regular expression, not a wildcard: write .* for everything"
                      rule: "!self.matches('^[*+?]')"
                  read:
                    default: ""
                    description: What the user may consume from, and what may be the source of its bindings.
                    maxLength: 8192
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a regular expression, not a wildcard: write .* for everything"
                      rule: "!self.matches('^[*+?]')"
                  write:
                    default: ""
                    description: Where the user may publish, and what may be the destination of its bindings.
                    maxLength: 8192
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a regular expression, not a wildcard: write .* for everything"
                      rule: "!self.matches('^[*+?]')"
                type: object
              user:
                description: >-
                  The name of a user in the cluster. A change moves the permission to the new
                  user.
                maxLength: 255
                minLength: 1
                nullable: true
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              userReference:
                description: A User in this namespace, instead of `user`. It may change too.
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                description: The virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - vhost
            type: object
            x-kubernetes-validations:
            - message: set either user or userReference
              rule: has(self.user) != has(self.userReference)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Permission
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: topicpermissions.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: TopicPermission
    plural: topicpermissions
    shortNames:
    - mqtperm
    singular: topicpermission
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          The routing keys that a user of a MessageQueueCluster may use with one topic
          exchange. holdfast.dev/v1beta1 has the same fields, and describes them.
        properties:
          spec:
            properties:
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              permissions:
                properties:
                  exchange:
                    maxLength: 255
                    minLength: 1
                    pattern: ^[^\r\n]*$
                    type: string
                    x-kubernetes-validations:
                    - message: cannot be . or ..
                      rule: self != '.' && self != '..'
                    - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                      rule: self == oldSelf
                  read:
                    default: ""
                    maxLength: 8192
                    type: string
                  write:
                    default: ""
                    maxLength: 8192
                    type: string
                required:
                - exchange
                type: object
              user:
                maxLength: 255
                minLength: 1
                nullable: true
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              userReference:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - permissions
            - vhost
            type: object
            x-kubernetes-validations:
            - message: set either user or userReference
              rule: has(self.user) != has(self.userReference)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: TopicPermission
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          The routing keys that a user of a MessageQueueCluster may use with one topic
          exchange.
        properties:
          spec:
            description: >-
              The routing keys that a user of a MessageQueueCluster may use with one topic
              exchange.
            properties:
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              permissions:
                description: The exchange, and regular expressions for routing keys.
                properties:
                  exchange:
                    description: The name of the topic exchange. It cannot change.
                    maxLength: 255
                    minLength: 1
                    pattern: ^[^\r\n]*$
                    type: string
                    x-kubernetes-validations:
                    - message: cannot be . or ..
                      rule: self != '.' && self != '..'
                    - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                      rule: self == oldSelf
                  read:
                    default: ""
                    description: The keys with which the user may bind.
                    maxLength: 8192
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a regular expression, not a wildcard: write .* for everything"
                      rule: "!self.matches('^[*+?]')"
                  write:
                    default: ""
                    description: The keys with which the user may publish.
                    maxLength: 8192
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a regular expression, not a wildcard: write .* for everything"
                      rule: "!self.matches('^[*+?]')"
                required:
                - exchange
                type: object
              user:
                description: >-
                  The name of a user in the cluster. A change moves the permission to the new
                  user.
                maxLength: 255
                minLength: 1
                nullable: true
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              userReference:
                description: A User in this namespace, instead of `user`. It may change too.
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                description: The virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - permissions
            - vhost
            type: object
            x-kubernetes-validations:
            - message: set either user or userReference
              rule: has(self.user) != has(self.userReference)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: TopicPermission
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: queues.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Queue
    plural: queues
    shortNames:
    - mqq
    singular: queue
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A queue or stream of a MessageQueueCluster. holdfast.dev/v1beta1 has the same
          fields, and describes them.
        properties:
          spec:
            properties:
              arguments:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              autoDelete:
                type: boolean
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteIfEmpty:
                default: true
                type: boolean
              deleteIfUnused:
                type: boolean
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              durable:
                default: false
                type: boolean
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              type:
                enum:
                - classic
                - quorum
                - stream
                - null
                nullable: true
                type: string
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Queue
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A queue or stream of a MessageQueueCluster.
        properties:
          spec:
            description: A queue or stream of a MessageQueueCluster.
            properties:
              arguments:
                description: "Such as `x-delivery-limit: 20`. A queue keeps the arguments that it was declared with; a Policy can change."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              autoDelete:
                description: >-
                  The cluster deletes it when its last consumer leaves. The operator then
                  declares it again.
                type: boolean
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteIfEmpty:
                default: true
                description: >-
                  Delete it only while it holds no message. With false, the messages are deleted
                  too.
                type: boolean
              deleteIfUnused:
                description: Delete it only while it has no consumer.
                type: boolean
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              durable:
                default: false
                description: >-
                  A durable queue is replicated and on disk. Any other is in the memory of one
                  member, and is lost with it.
                type: boolean
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
                - message: "names that begin with amq. are reserved: choose another"
                  rule: "!self.startsWith('amq.') || self.startsWith('amq.gen-')"
              type:
                description: "Default: that of the virtual host for a new queue, and any for one that exists."
                enum:
                - classic
                - quorum
                - stream
                - null
                nullable: true
                type: string
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
            x-kubernetes-validations:
            - message: "a quorum queue or a stream needs 'durable: true', and a stream cannot have autoDelete"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.?type.orValue('classic') == 'classic' ||
                (self.durable && (self.type == 'quorum' || !self.?autoDelete.orValue(false))))
            - message: "a quorum queue or a stream needs 'durable: true', and a stream cannot have autoDelete"
              rule: >-
                (self.?type.orValue('classic') == 'classic' || (self.durable && (self.type ==
                'quorum' || !self.?autoDelete.orValue(false)))) ||
                !(oldSelf.?type.orValue('classic') == 'classic' || (oldSelf.durable && (oldSelf.type == 'quorum' ||
                !oldSelf.?autoDelete.orValue(false))))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Queue
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: exchanges.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Exchange
    plural: exchanges
    shortNames:
    - mqx
    singular: exchange
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          An exchange of a MessageQueueCluster. holdfast.dev/v1beta1 has the same fields,
          and describes them.
        properties:
          spec:
            properties:
              arguments:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              autoDelete:
                type: boolean
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteIfEmpty:
                default: true
                type: boolean
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              durable:
                default: false
                type: boolean
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              type:
                default: direct
                maxLength: 255
                minLength: 1
                type: string
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Exchange
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: An exchange of a MessageQueueCluster.
        properties:
          spec:
            description: An exchange of a MessageQueueCluster.
            properties:
              arguments:
                description: "Such as `alternate-exchange: unrouted`. An exchange keeps the arguments that it was declared with."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              autoDelete:
                description: >-
                  The cluster deletes it with its last binding. The operator then declares it
                  again.
                type: boolean
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteIfEmpty:
                default: true
                description: "Type `x-delayed-message`: delete it only while no message waits in it. With false, they are deleted too."
                type: boolean
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              durable:
                default: false
                description: >-
                  One that is not durable is lost, with its bindings, when all members are down
                  at the same time.
                type: boolean
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
                - message: "names that begin with amq. are reserved for the built-in exchanges: choose another"
                  rule: "!self.startsWith('amq.') || self.matches('^amq[.](direct|fanout|headers|match|topic|rabbitmq[.].+)$')"
              type:
                default: direct
                description: "`direct`, `fanout`, `topic`, `headers`, or another type that the cluster has."
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: >-
                    must be direct, fanout, topic, headers, or a type such as x-consistent-hash or
                    x-delayed-message
                  rule: self.matches('^(direct|fanout|topic|headers|x-.+)$')
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Exchange
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: bindings.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Binding
    plural: bindings
    shortNames:
    - mqbind
    singular: binding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A binding from an exchange to a queue or an exchange of a MessageQueueCluster.
          Once it is declared, only its deletionPolicy can change. holdfast.dev/v1beta1 has
          the same fields, and describes them.
        properties:
          spec:
            properties:
              arguments:
                default: {}
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              destination:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              destinationType:
                enum:
                - exchange
                - queue
                type: string
              routingKey:
                default: ""
                maxLength: 255
                type: string
                x-kubernetes-validations:
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              source:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - destination
            - destinationType
            - source
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Binding
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
        - message: "spec.source cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.source) ? has(oldSelf.spec.source) && self.spec.source == oldSelf.spec.source : !has(oldSelf.spec.source))"
        - message: "spec.destination cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.destination) ? has(oldSelf.spec.destination) && self.spec.destination == oldSelf.spec.destination : !has(oldSelf.spec.destination))"
        - message: "spec.destinationType cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.destinationType) ? has(oldSelf.spec.destinationType) && self.spec.destinationType == oldSelf.spec.destinationType : !has(oldSelf.spec.destinationType))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          A binding from an exchange to a queue or an exchange of a MessageQueueCluster.
          Once it is declared, only its deletionPolicy can change.
        properties:
          spec:
            description: >-
              A binding from an exchange to a queue or an exchange of a MessageQueueCluster.
              Once it is declared, only its deletionPolicy can change.
            properties:
              arguments:
                default: {}
                description: Such as the headers that select messages of a headers exchange.
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              destination:
                description: The name of the queue or exchange to which they go.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
              destinationType:
                description: Which of the two that is.
                enum:
                - exchange
                - queue
                type: string
              routingKey:
                default: ""
                description: The key or pattern that selects messages.
                maxLength: 255
                type: string
                x-kubernetes-validations:
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              source:
                description: The name of the exchange from which messages come.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "the default exchange has no bindings: it routes to every queue by its name"
                  rule: self != 'amq.default'
              vhost:
                default: /
                description: Its virtual host.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - destination
            - destinationType
            - source
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Binding
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
        - message: "spec.source cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.source) ? has(oldSelf.spec.source) && self.spec.source == oldSelf.spec.source : !has(oldSelf.spec.source))"
        - message: "spec.destination cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.destination) ? has(oldSelf.spec.destination) && self.spec.destination == oldSelf.spec.destination : !has(oldSelf.spec.destination))"
        - message: "spec.destinationType cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.destinationType) ? has(oldSelf.spec.destinationType) && self.spec.destinationType == oldSelf.spec.destinationType : !has(oldSelf.spec.destinationType))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: policies.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Policy
    plural: policies
    shortNames:
    - mqpol
    singular: policy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A policy of a MessageQueueCluster: settings for the queues and exchanges whose names match. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              applyTo:
                default: all
                enum:
                - queues
                - classic_queues
                - quorum_queues
                - streams
                - exchanges
                - all
                type: string
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              definition:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              pattern:
                maxLength: 8192
                type: string
              priority:
                default: 0
                format: int32
                maximum: 2147483647.0
                type: integer
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - definition
            - name
            - pattern
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Policy
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "A policy of a MessageQueueCluster: settings for the queues and exchanges whose names match."
        properties:
          spec:
            description: "A policy of a MessageQueueCluster: settings for the queues and exchanges whose names match."
            properties:
              applyTo:
                default: all
                description: What it applies to.
                enum:
                - queues
                - classic_queues
                - quorum_queues
                - streams
                - exchanges
                - all
                type: string
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              definition:
                description: "The settings, such as `max-length: 100000`."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              pattern:
                description: A regular expression for names.
                maxLength: 8192
                type: string
                x-kubernetes-validations:
                - message: "must be a regular expression, not a wildcard: write .* for everything"
                  rule: "!self.matches('^[*+?]')"
              priority:
                default: 0
                description: Of several that match, the one with the highest priority applies.
                format: int32
                maximum: 2147483647.0
                type: integer
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - definition
            - name
            - pattern
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Policy
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: operatorpolicies.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: OperatorPolicy
    plural: operatorpolicies
    shortNames:
    - mqoppol
    singular: operatorpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "An operator policy of a MessageQueueCluster: limits that hold whatever arguments and policies say. Not for teams. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              applyTo:
                default: queues
                enum:
                - queues
                - classic_queues
                - quorum_queues
                - streams
                type: string
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              definition:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              pattern:
                maxLength: 8192
                type: string
              priority:
                default: 0
                format: int32
                maximum: 2147483647.0
                type: integer
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - definition
            - name
            - pattern
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: OperatorPolicy
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "An operator policy of a MessageQueueCluster: limits that hold whatever arguments and policies say. Not for teams."
        properties:
          spec:
            description: "An operator policy of a MessageQueueCluster: limits that hold whatever arguments and policies say. Not for teams."
            properties:
              applyTo:
                default: queues
                description: What it applies to.
                enum:
                - queues
                - classic_queues
                - quorum_queues
                - streams
                type: string
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              definition:
                description: "The settings, such as `max-length: 100000`."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              pattern:
                description: A regular expression for names.
                maxLength: 8192
                type: string
                x-kubernetes-validations:
                - message: "must be a regular expression, not a wildcard: write .* for everything"
                  rule: "!self.matches('^[*+?]')"
              priority:
                default: 0
                description: Of several that match, the one with the highest priority applies.
                format: int32
                maximum: 2147483647.0
                type: integer
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - definition
            - name
            - pattern
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: OperatorPolicy
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: shovels.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Shovel
    plural: shovels
    shortNames:
    - mqshovel
    singular: shovel
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A shovel of a MessageQueueCluster, which moves messages within the cluster or
          between brokers. holdfast.dev/v1beta1 has the same fields, and describes them.
        properties:
          spec:
            properties:
              ackMode:
                enum:
                - on-confirm
                - on-publish
                - no-ack
                - null
                nullable: true
                type: string
              addForwardHeaders:
                nullable: true
                type: boolean
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteAfter:
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "can only be never, since a shovel that has deleted itself would be set again: use rabbitmqctl for it"
                  rule: self == 'never'
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              destAddForwardHeaders:
                nullable: true
                type: boolean
              destAddTimestampHeader:
                nullable: true
                type: boolean
              destAddress:
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destApplicationProperties:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destExchange:
                maxLength: 255
                nullable: true
                type: string
              destExchangeKey:
                maxLength: 255
                nullable: true
                type: string
              destMessageAnnotations:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destPredeclared:
                nullable: true
                type: boolean
              destProperties:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destProtocol:
                enum:
                - amqp091
                - null
                nullable: true
                type: string
              destPublishProperties:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              destQueue:
                maxLength: 255
                nullable: true
                type: string
              destQueueArgs:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              onUnroutable:
                enum:
                - hold
                - drop
                - null
                nullable: true
                type: string
              prefetchCount:
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              reconnectDelay:
                format: int32
                maximum: 315360000.0
                minimum: 0.0
                nullable: true
                type: integer
              srcAddress:
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              srcConsumerArgs:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              srcConsumerName:
                maxLength: 255
                nullable: true
                type: string
              srcDeleteAfter:
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "can only be never, since a shovel that has deleted itself would be set again: use rabbitmqctl for it"
                  rule: self == 'never'
              srcExchange:
                maxLength: 255
                nullable: true
                type: string
              srcExchangeKey:
                maxLength: 255
                nullable: true
                type: string
              srcPredeclared:
                nullable: true
                type: boolean
              srcPrefetchCount:
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              srcProtocol:
                enum:
                - amqp091
                - null
                nullable: true
                type: string
              srcQueue:
                maxLength: 255
                nullable: true
                type: string
              srcQueueArgs:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              uriSecret:
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            - uriSecret
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Shovel
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          A shovel of a MessageQueueCluster, which moves messages within the cluster or
          between brokers.
        properties:
          spec:
            description: >-
              A shovel of a MessageQueueCluster, which moves messages within the cluster or
              between brokers.
            properties:
              ackMode:
                description: "When the source gets its acknowledgement. Default: `on-confirm`; the others can lose messages."
                enum:
                - on-confirm
                - on-publish
                - no-ack
                - null
                nullable: true
                type: string
              addForwardHeaders:
                description: The older name of `destAddForwardHeaders`.
                nullable: true
                type: boolean
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deleteAfter:
                description: The older name of `srcDeleteAfter`.
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "can only be never, since a shovel that has deleted itself would be set again: use rabbitmqctl for it"
                  rule: self == 'never'
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              destAddForwardHeaders:
                description: Add the header `x-shovelled`.
                nullable: true
                type: boolean
              destAddTimestampHeader:
                description: Add the header `x-shovelled-timestamp`.
                nullable: true
                type: boolean
              destAddress:
                description: "Rejected: AMQP 1.0 only."
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destApplicationProperties:
                description: "Rejected: AMQP 1.0 only."
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destExchange:
                description: "The exchange to publish to, instead of a queue. Default: that of each message."
                maxLength: 255
                nullable: true
                type: string
              destExchangeKey:
                description: "The routing key to publish with. Default: that of each message."
                maxLength: 255
                nullable: true
                type: string
              destMessageAnnotations:
                description: "Rejected: AMQP 1.0 only."
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destPredeclared:
                description: Wait for that queue if it is missing, instead of declaring it.
                nullable: true
                type: boolean
              destProperties:
                description: "Rejected: AMQP 1.0 only."
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              destProtocol:
                description: The protocol of the destination.
                enum:
                - amqp091
                - null
                nullable: true
                type: string
              destPublishProperties:
                description: "Properties to replace, such as `delivery_mode: 2`."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              destQueue:
                description: The queue to publish to. A missing one is declared.
                maxLength: 255
                nullable: true
                type: string
              destQueueArgs:
                description: The arguments with which it is declared.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              onUnroutable:
                description: |-
                  What happens to a message that the destination cannot route. Default: `drop` for a new shovel with
                  `srcExchange` and without `destQueue`, otherwise `hold`.
                enum:
                - hold
                - drop
                - null
                nullable: true
                type: string
              prefetchCount:
                description: The older name of `srcPrefetchCount`.
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              reconnectDelay:
                description: "Seconds between connection attempts. Default, also for 0: 5."
                format: int32
                maximum: 315360000.0
                minimum: 0.0
                nullable: true
                type: integer
              srcAddress:
                description: "Rejected: AMQP 1.0 only."
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "is for AMQP 1.0, which shovels do not use: use the fields of a queue or an exchange"
                  rule: "false"
              srcConsumerArgs:
                description: The arguments of the shovel's consumer.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              srcConsumerName:
                description: >-
                  The tag of the shovel's consumer. A stream stores the shovel's offset under
                  this name.
                maxLength: 255
                nullable: true
                type: string
              srcDeleteAfter:
                description: "Only `never`: the operator would set a shovel again that has deleted itself."
                maxLength: 255
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "can only be never, since a shovel that has deleted itself would be set again: use rabbitmqctl for it"
                  rule: self == 'never'
              srcExchange:
                description: The exchange to consume from, instead of a queue.
                maxLength: 255
                nullable: true
                type: string
              srcExchangeKey:
                description: The key with which that exchange is bound.
                maxLength: 255
                nullable: true
                type: string
              srcPredeclared:
                description: Wait for that queue if it is missing, instead of declaring it.
                nullable: true
                type: boolean
              srcPrefetchCount:
                description: "Messages in flight. Default, also for 0: 1000."
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              srcProtocol:
                description: The protocol of the source.
                enum:
                - amqp091
                - null
                nullable: true
                type: string
              srcQueue:
                description: The queue to consume from. A missing one is declared.
                maxLength: 255
                nullable: true
                type: string
              srcQueueArgs:
                description: The arguments with which it is declared.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              uriSecret:
                description: >-
                  A Secret with the keys `srcUri` and `destUri`. Each holds a URI, or several
                  separated by commas.
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            - uriSecret
            type: object
            x-kubernetes-validations:
            - message: set either srcQueue or srcExchange
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || ((self.?srcQueue.orValue('') != '') !=
                (self.?srcExchange.orValue('') != ''))
            - message: set either srcQueue or srcExchange
              rule: >-
                ((self.?srcQueue.orValue('') != '') != (self.?srcExchange.orValue('') != ''))
                || !((oldSelf.?srcQueue.orValue('') != '') != (oldSelf.?srcExchange.orValue('') !=
                ''))
            - message: set destQueue or destExchange, not both
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!((self.?destQueue.orValue('') != '') &&
                (self.?destExchange.orValue('') != '')))
            - message: set destQueue or destExchange, not both
              rule: >-
                (!((self.?destQueue.orValue('') != '') && (self.?destExchange.orValue('') !=
                ''))) || !(!((oldSelf.?destQueue.orValue('') != '') &&
                (oldSelf.?destExchange.orValue('') != '')))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Shovel
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: federations.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Federation
    plural: federations
    shortNames:
    - mqfed
    singular: federation
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          An upstream of a MessageQueueCluster. A Policy says which exchanges and queues
          get messages from it. holdfast.dev/v1beta1 has the same fields, and describes
          them.
        properties:
          spec:
            properties:
              ackMode:
                enum:
                - on-confirm
                - on-publish
                - no-ack
                - null
                nullable: true
                type: string
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              exchange:
                maxLength: 255
                nullable: true
                type: string
              expires:
                format: int64
                maximum: 315360000000.0
                minimum: 0.0
                nullable: true
                type: integer
              maxHops:
                format: int32
                maximum: 32767.0
                minimum: 0.0
                nullable: true
                type: integer
              messageTTL:
                format: int64
                maximum: 315360000000.0
                minimum: 0.0
                nullable: true
                type: integer
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              prefetch-count:
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              queue:
                maxLength: 255
                nullable: true
                type: string
              queueType:
                enum:
                - classic
                - quorum
                - null
                nullable: true
                type: string
              reconnectDelay:
                format: int32
                maximum: 315360000.0
                minimum: 0.0
                nullable: true
                type: integer
              resourceCleanupMode:
                enum:
                - default
                - never
                - null
                nullable: true
                type: string
              trustUserId:
                nullable: true
                type: boolean
              uriSecret:
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            - uriSecret
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Federation
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          An upstream of a MessageQueueCluster. A Policy says which exchanges and queues
          get messages from it.
        properties:
          spec:
            description: >-
              An upstream of a MessageQueueCluster. A Policy says which exchanges and queues
              get messages from it.
            properties:
              ackMode:
                description: "When the source gets its acknowledgement. Default: `on-confirm`; the others can lose messages."
                enum:
                - on-confirm
                - on-publish
                - no-ack
                - null
                nullable: true
                type: string
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              exchange:
                description: "The name of the exchange at the upstream. Default: the local name."
                maxLength: 255
                nullable: true
                type: string
              expires:
                description: "Exchanges: `x-expires` of the link's queue at the upstream, in milliseconds. Default, also for 0: none."
                format: int64
                maximum: 315360000000.0
                minimum: 0.0
                nullable: true
                type: integer
              maxHops:
                description: "Exchanges: how many links a message may pass. Default, also for 0: 1."
                format: int32
                maximum: 32767.0
                minimum: 0.0
                nullable: true
                type: integer
              messageTTL:
                description: "Exchanges: `x-message-ttl` of that queue, in milliseconds. Default, also for 0: none."
                format: int64
                maximum: 315360000000.0
                minimum: 0.0
                nullable: true
                type: integer
              name:
                description: Its name in the cluster. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              prefetch-count:
                description: "Messages in flight. Default, also for 0: 1000."
                format: int32
                maximum: 65535.0
                minimum: 0.0
                nullable: true
                type: integer
              queue:
                description: "The name of the queue at the upstream. Default: the local name."
                maxLength: 255
                nullable: true
                type: string
              queueType:
                description: "Exchanges: the type of that queue."
                enum:
                - classic
                - quorum
                - null
                nullable: true
                type: string
              reconnectDelay:
                description: "Seconds between connection attempts. Default, also for 0: 5."
                format: int32
                maximum: 315360000.0
                minimum: 0.0
                nullable: true
                type: integer
              resourceCleanupMode:
                description: "Exchanges: with `never`, that queue stays when the link is removed."
                enum:
                - default
                - never
                - null
                nullable: true
                type: string
              trustUserId:
                description: Keep the property `user-id` of messages. Not for teams.
                nullable: true
                type: boolean
              uriSecret:
                description: A Secret with the key `uri`. It holds a URI, or several separated by commas.
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            - uriSecret
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Federation
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: superstreams.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: SuperStream
    plural: superstreams
    shortNames:
    - mqss
    singular: superstream
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A super stream of a MessageQueueCluster: an exchange, and a stream for each partition. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              config:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deleteIfEmpty:
                default: true
                type: boolean
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              name:
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              partitions:
                default: 3
                format: int32
                maximum: 1000.0
                minimum: 1.0
                type: integer
              routingKeys:
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[^\r\n]*$
                  type: string
                maxItems: 1000
                minItems: 1
                type: array
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
            x-kubernetes-validations:
            - message: partitions must be the number of routingKeys
              rule: "!has(self.routingKeys) || size(self.routingKeys) == self.partitions"
            - message: partitions cannot be lowered
              rule: self.partitions >= oldSelf.partitions
            - message: routingKeys can only get further keys at their end
              rule: >-
                has(self.routingKeys) == has(oldSelf.routingKeys) && (!has(self.routingKeys) ||
                (self.routingKeys.join(',') + ',').startsWith(oldSelf.routingKeys.join(',') +
                ','))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: SuperStream
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "A super stream of a MessageQueueCluster: an exchange, and a stream for each partition."
        properties:
          spec:
            description: "A super stream of a MessageQueueCluster: an exchange, and a stream for each partition."
            properties:
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              config:
                description: |-
                  Its settings as a Kafka topic, such as `cleanup.policy: compact` or `retention.ms: 86400000`. They replace
                  those that Kafka clients have set. Without this field, the settings are left alone.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deleteIfEmpty:
                default: true
                description: >-
                  Delete it only while no partition holds a message. With false, the messages are
                  deleted too.
                type: boolean
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              name:
                description: |-
                  The name of its exchange. The streams are named `NAME-KEY`, or `NAME#NUMBER` if a Kafka client has created
                  the topic. It cannot change.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
                - message: "names that begin with amq. are reserved: choose another"
                  rule: "!self.startsWith('amq.') || self.startsWith('amq.gen-')"
              partitions:
                default: 3
                description: The number of streams. It can only grow.
                format: int32
                maximum: 1000.0
                minimum: 1.0
                type: integer
              routingKeys:
                description: |-
                  One key for each partition; keys can only be added at the end. Default: `0`, `1` and so on, with a second
                  exchange `NAME.by-key` that chooses a partition by the hash of the routing key.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[^\r\n]*$
                  type: string
                maxItems: 1000
                minItems: 1
                type: array
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
            x-kubernetes-validations:
            - message: partitions must be the number of routingKeys
              rule: "!has(self.routingKeys) || size(self.routingKeys) == self.partitions"
            - message: partitions cannot be lowered
              rule: self.partitions >= oldSelf.partitions
            - message: routingKeys can only get further keys at their end
              rule: >-
                has(self.routingKeys) == has(oldSelf.routingKeys) && (!has(self.routingKeys) ||
                (self.routingKeys.join(',') + ',').startsWith(oldSelf.routingKeys.join(',') +
                ','))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: SuperStream
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: topics.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - mqtopology
    kind: Topic
    plural: topics
    shortNames:
    - mqtopic
    singular: topic
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A Kafka topic of a MessageQueueCluster, as CreateTopics makes it.
          holdfast.dev/v1beta1 has the same fields, and describes them.
        properties:
          spec:
            properties:
              cluster:
                properties:
                  connectionSecret:
                    nullable: true
                    properties:
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              config:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deleteIfEmpty:
                default: true
                type: boolean
              deletionPolicy:
                default: delete
                enum:
                - delete
                - retain
                type: string
              name:
                maxLength: 248
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: a topic's name has only letters, digits, '.', '_' and '-', and is not . or ..
                  rule: self.matches('^[a-zA-Z0-9._-]+$') && self != '.' && self != '..'
                - message: names that begin with amq. are reserved
                  rule: self != 'amq' && !self.startsWith('amq.')
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              partitions:
                format: int32
                maximum: 1000.0
                minimum: 1.0
                nullable: true
                type: integer
              replicas:
                format: int32
                maximum: 16.0
                minimum: 1.0
                nullable: true
                type: integer
              vhost:
                default: /
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              clusterUid:
                nullable: true
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                nullable: true
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                items:
                  properties:
                    name:
                      type: string
                    vhost:
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                items:
                  properties:
                    advice:
                      type: string
                    kind:
                      type: string
                    reader:
                      nullable: true
                      type: string
                    severity:
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                type: boolean
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              rejected:
                nullable: true
                type: boolean
              username:
                nullable: true
                type: string
              yieldingGeneration:
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Topic
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.vhost
      name: Vhost
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[0].message
      name: Message
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A Kafka topic of a MessageQueueCluster, as CreateTopics makes it.
        properties:
          spec:
            description: A Kafka topic of a MessageQueueCluster, as CreateTopics makes it.
            properties:
              cluster:
                description: The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
                properties:
                  connectionSecret:
                    description: "Rejected: the operator manages only its own clusters."
                    nullable: true
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: "is not supported: name a MessageQueueCluster in cluster.name"
                      rule: "false"
                  name:
                    description: Its name. Required.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                  namespace:
                    description: >-
                      Its namespace, if that is not this object's. The cluster must then allow this
                      one, in `spec.topology.namespaces`.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "name is required: the name of a MessageQueueCluster"
                  rule: has(self.name)
              config:
                description: |-
                  Kafka's topic settings, such as `cleanup.policy: compact` or `retention.ms: 86400000`. They replace those
                  that clients have set. Without this field, the settings are left alone.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deleteIfEmpty:
                default: true
                description: >-
                  Delete it only while no partition holds a record. With false, the records are
                  deleted too.
                type: boolean
              deletionPolicy:
                default: delete
                description: With `retain`, deleting this object changes nothing in the cluster.
                enum:
                - delete
                - retain
                type: string
              name:
                description: Its name for clients and in permissions. It cannot change.
                maxLength: 248
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: a topic's name has only letters, digits, '.', '_' and '-', and is not . or ..
                  rule: self.matches('^[a-zA-Z0-9._-]+$') && self != '.' && self != '..'
                - message: names that begin with amq. are reserved
                  rule: self != 'amq' && !self.startsWith('amq.')
                - message: "cannot change: make another object. In Git, commit the change together with a new metadata.name"
                  rule: self == oldSelf
              partitions:
                description: "Partitions can be added, but not removed. Default: the cluster's for a new topic, and else any number."
                format: int32
                maximum: 1000.0
                minimum: 1.0
                nullable: true
                type: integer
              replicas:
                description: >-
                  The replication factor that Kafka clients see. The cluster and its policies
                  decide the real one.
                format: int32
                maximum: 16.0
                minimum: 1.0
                nullable: true
                type: integer
              vhost:
                default: /
                description: Its virtual host. It cannot change once `status.clusterUid` is set.
                maxLength: 255
                minLength: 1
                pattern: ^[^\r\n]*$
                type: string
                x-kubernetes-validations:
                - message: cannot be . or ..
                  rule: self != '.' && self != '..'
            required:
            - cluster
            - name
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the object. Only the operator writes it.
            nullable: true
            properties:
              clusterUid:
                description: >-
                  The UID of the cluster in which the broker object was declared or adopted;
                  after a failback, `UID/TERM`.
                nullable: true
                type: string
              conditions:
                description: The conditions of the object, such as Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentials:
                description: "Users: the connection Secret."
                nullable: true
                properties:
                  name:
                    description: Its name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              declaredQueues:
                description: "Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them."
                items:
                  description: A queue of the cluster.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    vhost:
                      description: Its virtual host.
                      type: string
                  required:
                  - name
                  - vhost
                  type: object
                type: array
              findings:
                description: "Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition."
                items:
                  description: A finding of the brokers.
                  properties:
                    advice:
                      description: What to do.
                      type: string
                    kind:
                      description: Such as `redelivery-loop`.
                      type: string
                    reader:
                      description: The consumer group or named consumer that it concerns.
                      nullable: true
                      type: string
                    severity:
                      description: "`notice`, `warning` or `critical`."
                      type: string
                    since:
                      description: When it was first found.
                      format: date-time
                      nullable: true
                      type: string
                  required:
                  - advice
                  - kind
                  - severity
                  type: object
                type: array
              grantPending:
                description: "Virtual hosts: the operator is creating it, and has yet to give the default user permissions."
                type: boolean
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              rejected:
                description: >-
                  True if the cluster has rejected every declaration so far. Deleting the object
                  then deletes nothing.
                nullable: true
                type: boolean
              username:
                description: "Users and permissions: the name of the user in the cluster."
                nullable: true
                type: string
              yieldingGeneration:
                description: >-
                  While the spec has this generation, a team's older object wins, as it did
                  before the operator was upgraded.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: Topic
        type: object
        x-kubernetes-validations:
        - message: "spec.cluster cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.cluster) ? has(oldSelf.spec.cluster) && self.spec.cluster == oldSelf.spec.cluster : !has(oldSelf.spec.cluster))"
        - message: "spec.vhost cannot change once status.clusterUid is set: make another object. In Git, commit the change together with a new metadata.name"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.clusterUid) || (has(self.spec.vhost) ? has(oldSelf.spec.vhost) && self.spec.vhost == oldSelf.spec.vhost : !has(oldSelf.spec.vhost))"
    served: true
    storage: false
    subresources:
      status: {}
{{- end }}
