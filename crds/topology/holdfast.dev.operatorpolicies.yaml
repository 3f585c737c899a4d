apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
