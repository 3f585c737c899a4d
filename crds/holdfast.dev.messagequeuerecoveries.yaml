apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: messagequeuerecoveries.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - messagequeue
    kind: MessageQueueRecovery
    plural: messagequeuerecoveries
    shortNames:
    - mqrec
    singular: messagequeuerecovery
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.forecast.queues
      name: Queues
      type: integer
    - jsonPath: .status.forecast.losing
      name: Losing
      type: integer
    - jsonPath: .status.planHash
      name: Plan
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Lets a MessageQueueCluster that has lost a majority of its disks for good
          continue from those that are left. The status says what would be lost; nothing is
          changed before spec.approve names that plan. holdfast.dev/v1beta1 has the same
          fields, and describes them.
        properties:
          spec:
            properties:
              approve:
                maxLength: 128
                minLength: 1
                nullable: true
                type: string
              cluster:
                properties:
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              offsetGap:
                format: int64
                maximum: 1000000000000000.0
                minimum: 0.0
                nullable: true
                type: integer
            required:
            - cluster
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
              endedAt:
                nullable: true
                type: string
              forecast:
                nullable: true
                properties:
                  from:
                    items:
                      type: string
                    type: array
                  losesMetadata:
                    default: false
                    type: boolean
                  losing:
                    format: int64
                    type: integer
                  losses:
                    items:
                      type: string
                    type: array
                  missing:
                    items:
                      type: string
                    type: array
                  queues:
                    format: int64
                    type: integer
                  unharmed:
                    items:
                      type: string
                    type: array
                  unlisted:
                    format: int64
                    type: integer
                required:
                - from
                - losing
                - missing
                - queues
                type: object
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              phase:
                default: Pending
                enum:
                - Completed
                - Pending
                - WaitingForApproval
                - Recovering
                - Failed
                type: string
              planHash:
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueRecovery
        type: object
        x-kubernetes-validations:
        - message: "a recovery's cluster cannot change: make another MessageQueueRecovery"
          rule: self.spec.cluster == oldSelf.spec.cluster
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.forecast.queues
      name: Queues
      type: integer
    - jsonPath: .status.forecast.losing
      name: Losing
      type: integer
    - jsonPath: .status.planHash
      name: Plan
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          Lets a MessageQueueCluster that has lost a majority of its disks for good
          continue from those that are left. The status says what would be lost; nothing is
          changed before spec.approve names that plan.
        properties:
          spec:
            description: |-
              Lets a cluster that has permanently lost most of its disks continue from those that are left. The status says what
              would be lost; nothing is changed before `spec.approve` names that plan.
            properties:
              approve:
                description: |-
                  The `status.planHash` of the plan that you have read. Make sure first that the members in
                  `status.forecast.missing` can never start again on their old disks.
                maxLength: 128
                minLength: 1
                nullable: true
                type: string
              cluster:
                description: The cluster to recover.
                properties:
                  name:
                    description: The name of the MessageQueueCluster.
                    maxLength: 40
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'"
                      rule: self.matches('^([a-z]([-a-z0-9]*[a-z0-9])?)$')
                required:
                - name
                type: object
              offsetGap:
                description: |-
                  How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
                  external checkpoints must then be reset. Set it no later than `approve`. Default: offsets jump, so
                  that none is used twice.
                format: int64
                maximum: 1000000000000000.0
                minimum: 0.0
                nullable: true
                type: integer
            required:
            - cluster
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the recovery. Only the operator writes it.
            nullable: true
            properties:
              conditions:
                description: The conditions of the recovery.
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
              endedAt:
                description: When it completed or failed, RFC 3339.
                nullable: true
                type: string
              forecast:
                description: What the plan would do.
                nullable: true
                properties:
                  from:
                    description: The members whose disks are left.
                    items:
                      type: string
                    type: array
                  losesMetadata:
                    default: false
                    description: Whether the newest bindings, policies, users or queues may be lost.
                    type: boolean
                  losing:
                    description: Queues that continue but may lose confirmed messages.
                    format: int64
                    type: integer
                  losses:
                    description: >-
                      The queues that may lose messages, each with the time after which something may
                      be lost.
                    items:
                      type: string
                    type: array
                  missing:
                    description: The members whose disks are missing.
                    items:
                      type: string
                    type: array
                  queues:
                    description: Queues that continue.
                    format: int64
                    type: integer
                  unharmed:
                    description: The queues that lose nothing.
                    items:
                      type: string
                    type: array
                  unlisted:
                    description: |-
                      Queues that are in neither list, since an object has no room for more than about a megabyte of names. Those that
                      may lose messages are listed first. The condition Ready says where to find all.
                    format: int64
                    type: integer
                required:
                - from
                - losing
                - missing
                - queues
                type: object
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              phase:
                default: Pending
                description: The phase of a recovery.
                enum:
                - Completed
                - Pending
                - WaitingForApproval
                - Recovering
                - Failed
                type: string
              planHash:
                description: >-
                  Identifies the plan. If the disks that are left change, a new plan with another
                  hash follows.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueRecovery
        type: object
        x-kubernetes-validations:
        - message: "a recovery's cluster cannot change: make another MessageQueueRecovery"
          rule: self.spec.cluster == oldSelf.spec.cluster
    served: true
    storage: false
    subresources:
      status: {}
