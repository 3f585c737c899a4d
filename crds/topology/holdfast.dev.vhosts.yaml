apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
