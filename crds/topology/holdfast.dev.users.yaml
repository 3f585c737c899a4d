apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
