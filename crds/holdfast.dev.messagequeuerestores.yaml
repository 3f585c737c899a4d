apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: messagequeuerestores.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - messagequeue
    kind: MessageQueueRestore
    plural: messagequeuerestores
    shortNames:
    - mqrs
    singular: messagequeuerestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.queues
      name: Queues
      type: integer
    - jsonPath: .status.messages
      name: Messages
      type: integer
    - jsonPath: .status.endedAt
      name: Ended
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.from.backup.name
      name: Backup
      priority: 1
      type: string
    - jsonPath: .status.archive.pointTime
      name: Point-Time
      priority: 1
      type: string
    - jsonPath: .status.replay.holeCount
      name: Holes
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "Restores a queue, a topic or a whole virtual host from a backup or an archive into a running MessageQueueCluster, or the messages that a failover has lost. It also replays past messages, and serves their history. It runs once, so the object can stay. Its spec is immutable: create another restore instead. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              cluster:
                properties:
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              deadlineSeconds:
                default: 1800
                format: int32
                maximum: 86400.0
                minimum: 10.0
                type: integer
              from:
                properties:
                  archive:
                    nullable: true
                    properties:
                      afterFailover:
                        type: boolean
                      allowPartial:
                        type: boolean
                      backup:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      encryption:
                        nullable: true
                        properties:
                          activeKey:
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[-A-Za-z0-9._]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - secretName
                        type: object
                      point:
                        format: int64
                        maximum: 9007199254740991.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      store:
                        nullable: true
                        properties:
                          addressingStyle:
                            enum:
                            - Path
                            - VirtualHosted
                            - null
                            nullable: true
                            type: string
                          caSecretName:
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          claimName:
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          credentials:
                            enum:
                            - Keys
                            - Ambient
                            - null
                            nullable: true
                            type: string
                          endpoint:
                            maxLength: 300
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without
                                credentials, bucket or path
                              rule: >-
                                self.matches('^https?://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                          proxy:
                            maxLength: 300
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: proxy must be http://HOST[:PORT], without credentials
                              rule: self.matches('^http://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                          region:
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            pattern: ^[-A-Za-z0-9_]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          url:
                            maxLength: 500
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX,
                                az://ACCOUNT/CONTAINER/PREFIX or file:///FOLDER, with scheme, account and container in lower case, and names
                                of letters, digits, '-', '.', '_' and '='; the address of a server goes into
                                endpoint
                              rule: >-
                                self.matches('^((s3|gs)://[A-Za-z0-9][-A-Za-z0-9._]*|az://[a-z0-9]{3,24}/[a-z0-9][-a-z0-9]{2,62}|file:///[-A-Za-z0-9._=]+)(/[-A-Za-z0-9._=]+)*/?$') && !self.matches('/[.][.]?(/|$)')
                        required:
                        - url
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            a url with file:/// needs claimName, the volume that has the folder; any other
                            url has no claimName
                          rule: has(self.claimName) == self.url.startsWith('file:')
                        - message: "region, endpoint, secretName, caSecretName and credentials are for object storage: remove them, or claimName"
                          rule: "!has(self.claimName) || !(has(self.region) || has(self.endpoint) || has(self.secretName) || has(self.caSecretName) || has(self.credentials))"
                        - message: "region and addressingStyle are only for S3: remove them"
                          rule: >-
                            has(self.claimName) || self.url.startsWith('s3:') || !(has(self.region) ||
                            has(self.addressingStyle))
                        - message: set region, or endpoint for object storage other than Amazon S3
                          rule: "!self.url.startsWith('s3:') || has(self.region) || has(self.endpoint)"
                        - message: "set either secretName, a Secret with the keys for object storage, or 'credentials: Ambient' for the pod's own identity"
                          rule: >-
                            has(self.claimName) || has(self.secretName) != (has(self.credentials) &&
                            self.credentials == 'Ambient')
                        - message: caSecretName needs an endpoint with https
                          rule: "!has(self.caSecretName) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                        - message: "addressingStyle and proxy are for object storage: remove them, or claimName"
                          rule: "!has(self.claimName) || !(has(self.addressingStyle) || has(self.proxy))"
                        - message: proxy needs an endpoint with https
                          rule: "!has(self.proxy) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                        - message: "'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address"
                          rule: "!has(self.addressingStyle) || self.addressingStyle == 'Path' || !has(self.endpoint) || !self.endpoint.matches('://([[]|[0-9.]+(:|/|$))')"
                      time:
                        format: date-time
                        maxLength: 40
                        minLength: 1
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: name only one of time, point, backup and afterFailover
                      rule: "(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) + (has(self.afterFailover) && self.afterFailover ? 1 : 0) <= 1"
                  backup:
                    nullable: true
                    properties:
                      name:
                        maxLength: 60
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  scratchSize:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: scratchSize must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  storageClassName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  volumeSnapshots:
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                type: object
                x-kubernetes-validations:
                - message: name either a backup or volumeSnapshots or an archive, not several
                  rule: "(has(self.backup) ? 1 : 0) + (has(self.volumeSnapshots) ? 1 : 0) + (has(self.archive) ? 1 : 0) == 1"
              history:
                nullable: true
                properties:
                  bodies:
                    type: boolean
                  bodyContains:
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  by:
                    enum:
                    - arrival
                    - end
                    - null
                    nullable: true
                    type: string
                  fates:
                    items:
                      enum:
                      - waiting
                      - acknowledged
                      - sent
                      - rejected
                      - delivery-limit
                      - expired
                      - length-limit
                      - retention
                      - purged
                      - queue-deleted
                      - dead-lettered
                      - moved
                      - deleted
                      - moved-or-deleted
                      - replaced
                      - aborted
                      - uncommitted
                      - unknown
                      type: string
                    maxItems: 32
                    type: array
                  json:
                    type: boolean
                  queue:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  selector:
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  since:
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  summary:
                    type: boolean
                  tokenSha256:
                    maxLength: 64
                    minLength: 64
                    pattern: ^[0-9a-f]+$
                    type: string
                  until:
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - tokenSha256
                type: object
                x-kubernetes-validations:
                - message: since must not be later than until
                  rule: "!has(self.since) || !has(self.until) || self.since <= self.until"
              lostMessages:
                nullable: true
                properties:
                  includeTransactions:
                    type: boolean
                  listOnly:
                    type: boolean
                  queue:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  skipMissing:
                    type: boolean
                  vhost:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              offsetGap:
                format: int64
                maximum: 1000000000000000.0
                minimum: 0.0
                nullable: true
                type: integer
              queue:
                nullable: true
                properties:
                  name:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
              replay:
                nullable: true
                properties:
                  bodyContains:
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  by:
                    enum:
                    - arrival
                    - end
                    - null
                    nullable: true
                    type: string
                  fates:
                    items:
                      enum:
                      - waiting
                      - acknowledged
                      - sent
                      - rejected
                      - delivery-limit
                      - expired
                      - length-limit
                      - retention
                      - purged
                      - queue-deleted
                      - dead-lettered
                      - moved
                      - deleted
                      - moved-or-deleted
                      - replaced
                      - aborted
                      - uncommitted
                      - unknown
                      type: string
                    maxItems: 32
                    type: array
                  newName:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  queue:
                    maxLength: 255
                    minLength: 1
                    type: string
                  selector:
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  since:
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  until:
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - newName
                - queue
                type: object
                x-kubernetes-validations:
                - message: replay needs since, the beginning of the time range
                  rule: has(self.since)
                - message: since must not be later than until
                  rule: "!has(self.since) || !has(self.until) || self.since <= self.until"
                - message: "newName must differ from queue: a replay never writes to the original"
                  rule: self.newName != self.queue
                - message: "aborted and uncommitted records cannot be replayed: remove them from fates"
                  rule: "!has(self.fates) || !('aborted' in self.fates || 'uncommitted' in self.fates)"
              topic:
                nullable: true
                properties:
                  name:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
              vhost:
                nullable: true
                properties:
                  name:
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
            required:
            - cluster
            - from
            type: object
            x-kubernetes-validations:
            - message: >-
                name either a queue or a vhost or a topic or lostMessages or replay or history,
                not several
              rule: "(has(self.queue) ? 1 : 0) + (has(self.topic) ? 1 : 0) + (has(self.vhost) ? 1 : 0) + (has(self.lostMessages) ? 1 : 0) + (has(self.replay) ? 1 : 0) + (has(self.history) ? 1 : 0) == 1"
            - message: >-
                replay and history need from.archive, without time, point, backup and
                afterFailover
              rule: "!(has(self.replay) || has(self.history)) || (has(self.from.archive) && !has(self.from.archive.time) && !has(self.from.archive.point) && !has(self.from.archive.backup) && !(has(self.from.archive.afterFailover) && self.from.archive.afterFailover))"
            - message: "lostMessages needs from.archive.afterFailover: true"
              rule: "!has(self.lostMessages) || (has(self.from.archive) && has(self.from.archive.afterFailover) && self.from.archive.afterFailover)"
            - message: use lostMessages for what a topic has lost in a failover
              rule: "!has(self.topic) || !has(self.from.archive) || !has(self.from.archive.afterFailover) || !self.from.archive.afterFailover"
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
              archive:
                nullable: true
                properties:
                  backup:
                    nullable: true
                    type: string
                  encryption:
                    nullable: true
                    properties:
                      activeKey:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        pattern: ^[-A-Za-z0-9._]+$
                        type: string
                      secretName:
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - secretName
                    type: object
                  point:
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    nullable: true
                    type: string
                  queuesBehind:
                    items:
                      type: string
                    type: array
                  queuesBehindCount:
                    format: int64
                    nullable: true
                    type: integer
                  shortSeconds:
                    format: int64
                    nullable: true
                    type: integer
                  store:
                    properties:
                      addressingStyle:
                        enum:
                        - Path
                        - VirtualHosted
                        - null
                        nullable: true
                        type: string
                      caSecretName:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      claimName:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentials:
                        enum:
                        - Keys
                        - Ambient
                        - null
                        nullable: true
                        type: string
                      endpoint:
                        maxLength: 300
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without
                            credentials, bucket or path
                          rule: >-
                            self.matches('^https?://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                      proxy:
                        maxLength: 300
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: proxy must be http://HOST[:PORT], without credentials
                          rule: self.matches('^http://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                      region:
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        pattern: ^[-A-Za-z0-9_]+$
                        type: string
                      secretName:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      url:
                        maxLength: 500
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX,
                            az://ACCOUNT/CONTAINER/PREFIX or file:///FOLDER, with scheme, account and container in lower case, and names
                            of letters, digits, '-', '.', '_' and '='; the address of a server goes into
                            endpoint
                          rule: >-
                            self.matches('^((s3|gs)://[A-Za-z0-9][-A-Za-z0-9._]*|az://[a-z0-9]{3,24}/[a-z0-9][-a-z0-9]{2,62}|file:///[-A-Za-z0-9._=]+)(/[-A-Za-z0-9._=]+)*/?$') && !self.matches('/[.][.]?(/|$)')
                    required:
                    - url
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        a url with file:/// needs claimName, the volume that has the folder; any other
                        url has no claimName
                      rule: has(self.claimName) == self.url.startsWith('file:')
                    - message: "region, endpoint, secretName, caSecretName and credentials are for object storage: remove them, or claimName"
                      rule: "!has(self.claimName) || !(has(self.region) || has(self.endpoint) || has(self.secretName) || has(self.caSecretName) || has(self.credentials))"
                    - message: "region and addressingStyle are only for S3: remove them"
                      rule: >-
                        has(self.claimName) || self.url.startsWith('s3:') || !(has(self.region) ||
                        has(self.addressingStyle))
                    - message: set region, or endpoint for object storage other than Amazon S3
                      rule: "!self.url.startsWith('s3:') || has(self.region) || has(self.endpoint)"
                    - message: "set either secretName, a Secret with the keys for object storage, or 'credentials: Ambient' for the pod's own identity"
                      rule: >-
                        has(self.claimName) || has(self.secretName) != (has(self.credentials) &&
                        self.credentials == 'Ambient')
                    - message: caSecretName needs an endpoint with https
                      rule: "!has(self.caSecretName) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                    - message: "addressingStyle and proxy are for object storage: remove them, or claimName"
                      rule: "!has(self.claimName) || !(has(self.addressingStyle) || has(self.proxy))"
                    - message: proxy needs an endpoint with https
                      rule: "!has(self.proxy) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                    - message: "'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address"
                      rule: "!has(self.addressingStyle) || self.addressingStyle == 'Path' || !has(self.endpoint) || !self.endpoint.matches('://([[]|[0-9.]+(:|/|$))')"
                required:
                - store
                type: object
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
              failure:
                nullable: true
                properties:
                  at:
                    type: string
                  message:
                    type: string
                  reason:
                    type: string
                required:
                - at
                - message
                - reason
                type: object
              historyPod:
                nullable: true
                type: string
              lostMessages:
                nullable: true
                properties:
                  lost:
                    format: int64
                    type: integer
                  pending:
                    format: int64
                    type: integer
                  queueCount:
                    format: int64
                    type: integer
                  queues:
                    items:
                      properties:
                        kind:
                          type: string
                        lost:
                          format: int64
                          type: integer
                        missing:
                          type: boolean
                        name:
                          type: string
                        pending:
                          format: int64
                          type: integer
                        vhost:
                          type: string
                      required:
                      - kind
                      - lost
                      - name
                      - pending
                      - vhost
                      type: object
                    type: array
                  tailIncomplete:
                    type: boolean
                  transactionsLeftOut:
                    nullable: true
                    properties:
                      records:
                        format: int64
                        type: integer
                      streams:
                        type: string
                    required:
                    - records
                    - streams
                    type: object
                required:
                - lost
                - pending
                - queueCount
                type: object
              messages:
                format: int64
                nullable: true
                type: integer
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              phase:
                default: Pending
                enum:
                - Completed
                - Failed
                - Pending
                - Restoring
                - CleaningUp
                type: string
              queues:
                format: int64
                nullable: true
                type: integer
              replay:
                nullable: true
                properties:
                  fates:
                    additionalProperties:
                      format: int64
                      type: integer
                    type: object
                  holeCount:
                    default: 0
                    format: int64
                    type: integer
                  holes:
                    items:
                      type: string
                    type: array
                  leftOut:
                    additionalProperties:
                      format: int64
                      type: integer
                    type: object
                type: object
              snapshots:
                items:
                  properties:
                    error:
                      nullable: true
                      type: string
                    member:
                      nullable: true
                      type: string
                    messages:
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      type: string
                    queues:
                      format: int64
                      nullable: true
                      type: integer
                    state:
                      default: Reading
                      enum:
                      - Reading
                      - Done
                      - Unusable
                      type: string
                    streamsLeftOut:
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              startedAt:
                nullable: true
                type: string
              streamsLeftOut:
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueRestore
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 50 characters: names of Jobs are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 50
        - message: "a restore's spec cannot change: make another MessageQueueRestore"
          rule: self.spec == oldSelf.spec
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
    - jsonPath: .status.queues
      name: Queues
      type: integer
    - jsonPath: .status.messages
      name: Messages
      type: integer
    - jsonPath: .status.endedAt
      name: Ended
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.from.backup.name
      name: Backup
      priority: 1
      type: string
    - jsonPath: .status.archive.pointTime
      name: Point-Time
      priority: 1
      type: string
    - jsonPath: .status.replay.holeCount
      name: Holes
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "Restores a queue, a topic or a whole virtual host from a backup or an archive into a running MessageQueueCluster, or the messages that a failover has lost. It also replays past messages, and serves their history. It runs once, so the object can stay. Its spec is immutable: create another restore instead."
        properties:
          spec:
            description: |-
              Restores a queue, a topic or a whole virtual host from a backup or an archive into a running cluster.
              It runs once, so the object can stay. Its spec is immutable: create another restore instead.
            properties:
              cluster:
                description: The cluster to restore into.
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
              deadlineSeconds:
                default: 1800
                description: |-
                  Timeout of the restore, in seconds. Partial data is then removed, but appended `lostMessages` and the queue of a
                  `replay` stay.
                format: int32
                maximum: 86400.0
                minimum: 10.0
                type: integer
              from:
                description: The backup or archive, of this cluster or of another one.
                properties:
                  archive:
                    description: >-
                      An archive, as of a time, a point or a backup. `{}` is the latest point of the
                      cluster's own.
                    nullable: true
                    properties:
                      afterFailover:
                        description: |-
                          Restore only the messages that a failover has lost: those that the former primary confirmed after the point from
                          which its successor continued. The restore waits until the former primary has archived them all.
                        type: boolean
                      allowPartial:
                        description: |-
                          Accept a point at which restored queues are behind, or one more than 5 s before `time`. With `afterFailover`:
                          take what the former primary has archived so far. With `replay`: accept holes in the queue's entries.
                        type: boolean
                      backup:
                        description: >-
                          Restore the backup that has this name in the archive, as `holdfast-broker
                          archive list` shows it.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      encryption:
                        description: "Required if the archive is encrypted. Default: the keys that the cluster's spec has for this store."
                        nullable: true
                        properties:
                          activeKey:
                            description: >-
                              The entry that new objects are written with. Required for writing if the Secret
                              has several.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[-A-Za-z0-9._]+$
                            type: string
                          secretName:
                            description: |-
                              A Secret in which each entry is a key of 32 bytes, as `openssl rand -base64 32` prints one. Keep a former key in
                              it for as long as the archive has objects that were written with it. Never change an entry's value.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                              rule: >-
                                self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                        required:
                        - secretName
                        type: object
                      point:
                        description: Restore the point that has this number.
                        format: int64
                        maximum: 9007199254740991.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      store:
                        description: "Default: the cluster's `archive.store`; with `afterFailover`, its `standby.store`."
                        nullable: true
                        properties:
                          addressingStyle:
                            description: |-
                              `Path` or `VirtualHosted`: whether S3 requests name the bucket in the path or in the host name. Default: `Path` with
                              an `endpoint`; for Amazon S3, `VirtualHosted` if the bucket's name allows it.
                            enum:
                            - Path
                            - VirtualHosted
                            - null
                            nullable: true
                            type: string
                          caSecretName:
                            description: A Secret whose `ca.crt` is trusted instead of the public CAs.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                              rule: >-
                                self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                          claimName:
                            description: A PersistentVolumeClaim that all members can mount, instead of object storage.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                              rule: >-
                                self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                          credentials:
                            description: |-
                              `Keys`, the default: those of `secretName`. `Ambient`: the workload identity of the pods' service account, or else
                              of the node. Give the service account its role with `inheritedMetadata.annotations`, or name another account in
                              `pod.spec.serviceAccountName`.
                            enum:
                            - Keys
                            - Ambient
                            - null
                            nullable: true
                            type: string
                          endpoint:
                            description: "`https://HOST[:PORT]` or `http://HOST[:PORT]`, instead of the cloud's public endpoint."
                            maxLength: 300
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without
                                credentials, bucket or path
                              rule: >-
                                self.matches('^https?://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                          proxy:
                            description: "`http://HOST[:PORT]` of a proxy without authentication, through which all HTTPS requests are tunnelled."
                            maxLength: 300
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: proxy must be http://HOST[:PORT], without credentials
                              rule: self.matches('^http://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                          region:
                            description: >-
                              The region of an S3 bucket. Required for Amazon S3. With an `endpoint` the
                              default is `us-east-1`.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            pattern: ^[-A-Za-z0-9_]+$
                            type: string
                          secretName:
                            description: |-
                              A Secret with the keys. S3: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, and optionally `AWS_SESSION_TOKEN`.
                              Google: `GOOGLE_SERVICE_ACCOUNT_KEY`. Azure: `AZURE_STORAGE_KEY`. New values apply without a restart.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                              rule: >-
                                self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                          url:
                            description: |-
                              `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://ACCOUNT/CONTAINER/PREFIX`, or with `claimName` `file:///FOLDER`.
                              Each cluster needs a URL of its own. A folder is created if its parent exists.
                            maxLength: 500
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX,
                                az://ACCOUNT/CONTAINER/PREFIX or file:///FOLDER, with scheme, account and container in lower case, and names
                                of letters, digits, '-', '.', '_' and '='; the address of a server goes into
                                endpoint
                              rule: >-
                                self.matches('^((s3|gs)://[A-Za-z0-9][-A-Za-z0-9._]*|az://[a-z0-9]{3,24}/[a-z0-9][-a-z0-9]{2,62}|file:///[-A-Za-z0-9._=]+)(/[-A-Za-z0-9._=]+)*/?$') && !self.matches('/[.][.]?(/|$)')
                        required:
                        - url
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            a url with file:/// needs claimName, the volume that has the folder; any other
                            url has no claimName
                          rule: has(self.claimName) == self.url.startsWith('file:')
                        - message: "region, endpoint, secretName, caSecretName and credentials are for object storage: remove them, or claimName"
                          rule: "!has(self.claimName) || !(has(self.region) || has(self.endpoint) || has(self.secretName) || has(self.caSecretName) || has(self.credentials))"
                        - message: "region and addressingStyle are only for S3: remove them"
                          rule: >-
                            has(self.claimName) || self.url.startsWith('s3:') || !(has(self.region) ||
                            has(self.addressingStyle))
                        - message: set region, or endpoint for object storage other than Amazon S3
                          rule: "!self.url.startsWith('s3:') || has(self.region) || has(self.endpoint)"
                        - message: "set either secretName, a Secret with the keys for object storage, or 'credentials: Ambient' for the pod's own identity"
                          rule: >-
                            has(self.claimName) || has(self.secretName) != (has(self.credentials) &&
                            self.credentials == 'Ambient')
                        - message: caSecretName needs an endpoint with https
                          rule: "!has(self.caSecretName) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                        - message: "addressingStyle and proxy are for object storage: remove them, or claimName"
                          rule: "!has(self.claimName) || !(has(self.addressingStyle) || has(self.proxy))"
                        - message: proxy needs an endpoint with https
                          rule: "!has(self.proxy) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                        - message: "'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address"
                          rule: "!has(self.addressingStyle) || self.addressingStyle == 'Path' || !has(self.endpoint) || !self.endpoint.matches('://([[]|[0-9.]+(:|/|$))')"
                      time:
                        description: >-
                          Restore the last exact point at or before this time, RFC 3339, such as
                          `2026-12-24T09:41:07Z`.
                        format: date-time
                        maxLength: 40
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must be a time after 1970
                          rule: self >= timestamp('1970-01-01T00:00:00Z')
                    type: object
                    x-kubernetes-validations:
                    - message: name only one of time, point, backup and afterFailover
                      rule: "(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) + (has(self.afterFailover) && self.afterFailover ? 1 : 0) <= 1"
                  backup:
                    description: A completed MessageQueueBackup, of either method.
                    nullable: true
                    properties:
                      name:
                        description: The name of the MessageQueueBackup.
                        maxLength: 60
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                    required:
                    - name
                    type: object
                  scratchSize:
                    description: |-
                      The size of a volume on which the restored queues are rebuilt from an archive, before they are sent. With only
                      `storageClassName`, it has the size of a member's volume. With neither, the node's disk is used (an emptyDir).
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: scratchSize must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                    - message: must be more than zero, such as 10Gi
                      rule: self.matches('[1-9]')
                  storageClassName:
                    description: |-
                      The storage class for volumes made from the snapshots, or for the scratch volume. Default: the cluster's
                      `storage.storageClassName`, or else for snapshots the class of the backed-up volumes if it exists.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                  volumeSnapshots:
                    description: |-
                      The VolumeSnapshots of one backup that together hold all queues. For a backup whose MessageQueueBackup is gone,
                      or that comes from another Kubernetes cluster. The operator has annotated them with their contents.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                        rule: >-
                          self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                    maxItems: 9
                    type: array
                type: object
                x-kubernetes-validations:
                - message: name either a backup or volumeSnapshots or an archive, not several
                  rule: "(has(self.backup) ? 1 : 0) + (has(self.volumeSnapshots) ? 1 : 0) + (has(self.archive) ? 1 : 0) == 1"
              history:
                description: |-
                  Report from `from.archive` what happened to messages, to one client of a forwarded port. `kubectl holdfast
                  history` sets this field, and is that client. It changes nothing, and the cluster may be down.
                nullable: true
                properties:
                  bodies:
                    description: Include the messages' bodies.
                    type: boolean
                  bodyContains:
                    description: Only the messages with this text in their bodies.
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  by:
                    description: "Whether a message's `arrival` or its `end` must be in the range. Default: `arrival`."
                    enum:
                    - arrival
                    - end
                    - null
                    nullable: true
                    type: string
                  fates:
                    description: |-
                      Only the messages with one of these fates. Default for a history: all. Default for a replay: all but `waiting`,
                      `dead-lettered`, `moved`, `deleted`, `moved-or-deleted`, `replaced`, `aborted` and `uncommitted`.
                    items:
                      description: What became of a message.
                      enum:
                      - waiting
                      - acknowledged
                      - sent
                      - rejected
                      - delivery-limit
                      - expired
                      - length-limit
                      - retention
                      - purged
                      - queue-deleted
                      - dead-lettered
                      - moved
                      - deleted
                      - moved-or-deleted
                      - replaced
                      - aborted
                      - uncommitted
                      - unknown
                      type: string
                    maxItems: 32
                    type: array
                  json:
                    description: Send JSON instead of text.
                    type: boolean
                  queue:
                    description: "A queue, stream, super stream or Kafka topic. Default: all of the virtual host."
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  selector:
                    description: Only the messages for which this condition is true, such as `kind = 'bad'`.
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  since:
                    description: >-
                      The beginning of the time range, RFC 3339, such as `2026-12-24T09:00:00Z`. A
                      replay requires it.
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  summary:
                    description: Only count the messages by their fate.
                    type: boolean
                  tokenSha256:
                    description: The SHA-256 of the token that the client must send, in lower-case hexadecimal.
                    maxLength: 64
                    minLength: 64
                    pattern: ^[0-9a-f]+$
                    type: string
                  until:
                    description: "The end of the time range, RFC 3339. Default: the end of the archive."
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    description: The virtual host.
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - tokenSha256
                type: object
                x-kubernetes-validations:
                - message: since must not be later than until
                  rule: "!has(self.since) || !has(self.until) || self.since <= self.until"
              lostMessages:
                description: |-
                  List the messages that a failover has lost, and append them to their queues, streams and delayed exchanges. `{}`
                  is all of them. No restore adds one twice. Needs `from.archive.afterFailover`.
                nullable: true
                properties:
                  includeTransactions:
                    description: |-
                      Also append the records of Kafka transactions, even to compacted topics. The offsets that they committed do not
                      return, so an application that processes their input again writes them twice.
                    type: boolean
                  listOnly:
                    description: List them in the status, and append nothing.
                    type: boolean
                  queue:
                    description: >-
                      Only those of this queue or stream. That of a delayed exchange is
                      `amq.delayed.EXCHANGE`.
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  skipMissing:
                    description: Complete although the cluster lacks some of their queues.
                    type: boolean
                  vhost:
                    description: "Only those of this virtual host. Default: all, or `/` with `queue`."
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              offsetGap:
                description: |-
                  How many offsets each restored stream and topic skips before its next record; 0 leaves no gap. Running readers and
                  external checkpoints must then be reset. It has no effect on queues, `lostMessages` or `replay`. Default: all
                  offsets that its name may have used.
                format: int64
                maximum: 1000000000000000.0
                minimum: 0.0
                nullable: true
                type: integer
              queue:
                description: The queue to restore.
                nullable: true
                properties:
                  name:
                    description: The name that it had.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    description: Its new name, which must be free. It can be the old one after a deletion.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    description: "The existing virtual host to restore it into. Default: the one that it was in."
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    description: The virtual host that it was in.
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
              replay:
                description: |-
                  Copy the messages of a time range from `from.archive` into a new queue, which is usable while it fills. The queue
                  stays if the restore fails or is deleted, and another restore with the same `replay` continues it.
                nullable: true
                properties:
                  bodyContains:
                    description: Only the messages with this text in their bodies.
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  by:
                    description: "Whether a message's `arrival` or its `end` must be in the range. Default: `arrival`."
                    enum:
                    - arrival
                    - end
                    - null
                    nullable: true
                    type: string
                  fates:
                    description: |-
                      Only the messages with one of these fates. Default for a history: all. Default for a replay: all but `waiting`,
                      `dead-lettered`, `moved`, `deleted`, `moved-or-deleted`, `replaced`, `aborted` and `uncommitted`.
                    items:
                      description: What became of a message.
                      enum:
                      - waiting
                      - acknowledged
                      - sent
                      - rejected
                      - delivery-limit
                      - expired
                      - length-limit
                      - retention
                      - purged
                      - queue-deleted
                      - dead-lettered
                      - moved
                      - deleted
                      - moved-or-deleted
                      - replaced
                      - aborted
                      - uncommitted
                      - unknown
                      type: string
                    maxItems: 32
                    type: array
                  newName:
                    description: >-
                      The name of the new queue. It must be free, unless a restore with the same
                      `replay` has created the queue.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    description: "The existing virtual host of the new queue. Default: that of the original."
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  queue:
                    description: >-
                      The original queue, stream, super stream or Kafka topic. It may have been
                      deleted.
                    maxLength: 255
                    minLength: 1
                    type: string
                  selector:
                    description: Only the messages for which this condition is true, such as `kind = 'bad'`.
                    maxLength: 4096
                    minLength: 1
                    nullable: true
                    type: string
                  since:
                    description: >-
                      The beginning of the time range, RFC 3339, such as `2026-12-24T09:00:00Z`. A
                      replay requires it.
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  until:
                    description: "The end of the time range, RFC 3339. Default: the end of the archive."
                    format: date-time
                    maxLength: 40
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    description: The virtual host of the original.
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - newName
                - queue
                type: object
                x-kubernetes-validations:
                - message: replay needs since, the beginning of the time range
                  rule: has(self.since)
                - message: since must not be later than until
                  rule: "!has(self.since) || !has(self.until) || self.since <= self.until"
                - message: "newName must differ from queue: a replay never writes to the original"
                  rule: self.newName != self.queue
                - message: "aborted and uncommitted records cannot be replayed: remove them from fates"
                  rule: "!has(self.fates) || !('aborted' in self.fates || 'uncommitted' in self.fates)"
              topic:
                description: The Kafka topic, super stream or stream to restore, with its consumers' offsets.
                nullable: true
                properties:
                  name:
                    description: The name that it had.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    description: Its new name, which must be free. It can be the old one after a deletion.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newVhost:
                    description: "The existing virtual host to restore it into. Default: the one that it was in."
                    maxLength: 255
                    minLength: 1
                    nullable: true
                    type: string
                  vhost:
                    default: /
                    description: The virtual host that it was in.
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
              vhost:
                description: >-
                  The virtual host to restore, with its queues, topics, exchanges, bindings,
                  policies and permissions.
                nullable: true
                properties:
                  name:
                    description: The name that it had.
                    maxLength: 255
                    minLength: 1
                    type: string
                  newName:
                    description: Its new name, which must be free.
                    maxLength: 255
                    minLength: 1
                    type: string
                required:
                - name
                - newName
                type: object
            required:
            - cluster
            - from
            type: object
            x-kubernetes-validations:
            - message: >-
                name either a queue or a vhost or a topic or lostMessages or replay or history,
                not several
              rule: "(has(self.queue) ? 1 : 0) + (has(self.topic) ? 1 : 0) + (has(self.vhost) ? 1 : 0) + (has(self.lostMessages) ? 1 : 0) + (has(self.replay) ? 1 : 0) + (has(self.history) ? 1 : 0) == 1"
            - message: >-
                replay and history need from.archive, without time, point, backup and
                afterFailover
              rule: "!(has(self.replay) || has(self.history)) || (has(self.from.archive) && !has(self.from.archive.time) && !has(self.from.archive.point) && !has(self.from.archive.backup) && !(has(self.from.archive.afterFailover) && self.from.archive.afterFailover))"
            - message: "lostMessages needs from.archive.afterFailover: true"
              rule: "!has(self.lostMessages) || (has(self.from.archive) && has(self.from.archive.afterFailover) && self.from.archive.afterFailover)"
            - message: use lostMessages for what a topic has lost in a failover
              rule: "!has(self.topic) || !has(self.from.archive) || !has(self.from.archive.afterFailover) || !self.from.archive.afterFailover"
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the restore. Only the operator writes it.
            nullable: true
            properties:
              archive:
                description: The archive that is read, and the point that was restored.
                nullable: true
                properties:
                  backup:
                    description: The name in the archive of the backup that is read, if one is.
                    nullable: true
                    type: string
                  encryption:
                    description: The keys of an encrypted archive. Without them, nobody can read it.
                    nullable: true
                    properties:
                      activeKey:
                        description: >-
                          The entry that new objects are written with. Required for writing if the Secret
                          has several.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        pattern: ^[-A-Za-z0-9._]+$
                        type: string
                      secretName:
                        description: |-
                          A Secret in which each entry is a key of 32 bytes, as `openssl rand -base64 32` prints one. Keep a former key in
                          it for as long as the archive has objects that were written with it. Never change an entry's value.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - secretName
                    type: object
                  point:
                    description: The number of the point that was restored.
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    description: The time of that point, RFC 3339.
                    nullable: true
                    type: string
                  queuesBehind:
                    description: >-
                      The first 20 queues that were restored with an earlier state or not at all, as
                      `vhost/name`.
                    items:
                      type: string
                    type: array
                  queuesBehindCount:
                    description: The number of all such queues.
                    format: int64
                    nullable: true
                    type: integer
                  shortSeconds:
                    description: By how much that is earlier than the time asked for.
                    format: int64
                    nullable: true
                    type: integer
                  store:
                    description: "Where an archive is kept: S3, Google Cloud Storage, Azure Blob Storage, or a folder of a volume."
                    properties:
                      addressingStyle:
                        description: |-
                          `Path` or `VirtualHosted`: whether S3 requests name the bucket in the path or in the host name. Default: `Path` with
                          an `endpoint`; for Amazon S3, `VirtualHosted` if the bucket's name allows it.
                        enum:
                        - Path
                        - VirtualHosted
                        - null
                        nullable: true
                        type: string
                      caSecretName:
                        description: A Secret whose `ca.crt` is trusted instead of the public CAs.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      claimName:
                        description: A PersistentVolumeClaim that all members can mount, instead of object storage.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentials:
                        description: |-
                          `Keys`, the default: those of `secretName`. `Ambient`: the workload identity of the pods' service account, or else
                          of the node. Give the service account its role with `inheritedMetadata.annotations`, or name another account in
                          `pod.spec.serviceAccountName`.
                        enum:
                        - Keys
                        - Ambient
                        - null
                        nullable: true
                        type: string
                      endpoint:
                        description: "`https://HOST[:PORT]` or `http://HOST[:PORT]`, instead of the cloud's public endpoint."
                        maxLength: 300
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without
                            credentials, bucket or path
                          rule: >-
                            self.matches('^https?://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                      proxy:
                        description: "`http://HOST[:PORT]` of a proxy without authentication, through which all HTTPS requests are tunnelled."
                        maxLength: 300
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: proxy must be http://HOST[:PORT], without credentials
                          rule: self.matches('^http://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')
                      region:
                        description: >-
                          The region of an S3 bucket. Required for Amazon S3. With an `endpoint` the
                          default is `us-east-1`.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        pattern: ^[-A-Za-z0-9_]+$
                        type: string
                      secretName:
                        description: |-
                          A Secret with the keys. S3: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, and optionally `AWS_SESSION_TOKEN`.
                          Google: `GOOGLE_SERVICE_ACCOUNT_KEY`. Azure: `AZURE_STORAGE_KEY`. New values apply without a restart.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      url:
                        description: |-
                          `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://ACCOUNT/CONTAINER/PREFIX`, or with `claimName` `file:///FOLDER`.
                          Each cluster needs a URL of its own. A folder is created if its parent exists.
                        maxLength: 500
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX,
                            az://ACCOUNT/CONTAINER/PREFIX or file:///FOLDER, with scheme, account and container in lower case, and names
                            of letters, digits, '-', '.', '_' and '='; the address of a server goes into
                            endpoint
                          rule: >-
                            self.matches('^((s3|gs)://[A-Za-z0-9][-A-Za-z0-9._]*|az://[a-z0-9]{3,24}/[a-z0-9][-a-z0-9]{2,62}|file:///[-A-Za-z0-9._=]+)(/[-A-Za-z0-9._=]+)*/?$') && !self.matches('/[.][.]?(/|$)')
                    required:
                    - url
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        a url with file:/// needs claimName, the volume that has the folder; any other
                        url has no claimName
                      rule: has(self.claimName) == self.url.startsWith('file:')
                    - message: "region, endpoint, secretName, caSecretName and credentials are for object storage: remove them, or claimName"
                      rule: "!has(self.claimName) || !(has(self.region) || has(self.endpoint) || has(self.secretName) || has(self.caSecretName) || has(self.credentials))"
                    - message: "region and addressingStyle are only for S3: remove them"
                      rule: >-
                        has(self.claimName) || self.url.startsWith('s3:') || !(has(self.region) ||
                        has(self.addressingStyle))
                    - message: set region, or endpoint for object storage other than Amazon S3
                      rule: "!self.url.startsWith('s3:') || has(self.region) || has(self.endpoint)"
                    - message: "set either secretName, a Secret with the keys for object storage, or 'credentials: Ambient' for the pod's own identity"
                      rule: >-
                        has(self.claimName) || has(self.secretName) != (has(self.credentials) &&
                        self.credentials == 'Ambient')
                    - message: caSecretName needs an endpoint with https
                      rule: "!has(self.caSecretName) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                    - message: "addressingStyle and proxy are for object storage: remove them, or claimName"
                      rule: "!has(self.claimName) || !(has(self.addressingStyle) || has(self.proxy))"
                    - message: proxy needs an endpoint with https
                      rule: "!has(self.proxy) || !has(self.endpoint) || self.endpoint.startsWith('https://')"
                    - message: "'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address"
                      rule: "!has(self.addressingStyle) || self.addressingStyle == 'Path' || !has(self.endpoint) || !self.endpoint.matches('://([[]|[0-9.]+(:|/|$))')"
                required:
                - store
                type: object
              conditions:
                description: The conditions of the restore.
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
                description: When it completed, or had failed and was cleaned up, RFC 3339.
                nullable: true
                type: string
              failure:
                description: Why it failed.
                nullable: true
                properties:
                  at:
                    description: When it failed, RFC 3339.
                    type: string
                  message:
                    description: Why the restore failed.
                    type: string
                  reason:
                    description: A reason as in conditions.
                    type: string
                required:
                - at
                - message
                - reason
                type: object
              historyPod:
                description: The pod that serves the history, while it runs.
                nullable: true
                type: string
              lostMessages:
                description: >-
                  What the failover has lost. It is written before anything is appended, and
                  again on completion.
                nullable: true
                properties:
                  lost:
                    description: The number of lost messages.
                    format: int64
                    type: integer
                  pending:
                    description: How many of them are not appended.
                    format: int64
                    type: integer
                  queueCount:
                    description: The number of queues, streams and delayed exchanges that have lost messages.
                    format: int64
                    type: integer
                  queues:
                    description: As many of them as fit into 4 KiB, missing ones first.
                    items:
                      description: What one queue, stream or delayed exchange has lost.
                      properties:
                        kind:
                          description: "`Queue`, `Stream` or `DelayedExchange`."
                          type: string
                        lost:
                          description: The number of its lost messages.
                          format: int64
                          type: integer
                        missing:
                          description: The cluster has no durable object of this name.
                          type: boolean
                        name:
                          description: Its name.
                          type: string
                        pending:
                          description: How many of them are not appended.
                          format: int64
                          type: integer
                        vhost:
                          description: Its virtual host.
                          type: string
                      required:
                      - kind
                      - lost
                      - name
                      - pending
                      - vhost
                      type: object
                    type: array
                  tailIncomplete:
                    description: The former primary has not archived everything yet, so more may be lost.
                    type: boolean
                  transactionsLeftOut:
                    description: >-
                      The lost records that only `includeTransactions` appends. The other fields do
                      not count them.
                    nullable: true
                    properties:
                      records:
                        description: Their number.
                        format: int64
                        type: integer
                      streams:
                        description: Their streams, with the number for each.
                        type: string
                    required:
                    - records
                    - streams
                    type: object
                required:
                - lost
                - pending
                - queueCount
                type: object
              messages:
                description: Restored messages.
                format: int64
                nullable: true
                type: integer
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              phase:
                default: Pending
                description: The phase of a restore.
                enum:
                - Completed
                - Failed
                - Pending
                - Restoring
                - CleaningUp
                type: string
              queues:
                description: Restored queues.
                format: int64
                nullable: true
                type: integer
              replay:
                description: What a completed replay has found.
                nullable: true
                properties:
                  fates:
                    additionalProperties:
                      format: int64
                      type: integer
                    description: The number of replayed messages for each fate.
                    type: object
                  holeCount:
                    default: 0
                    description: The number of all holes.
                    format: int64
                    type: integer
                  holes:
                    description: >-
                      The first holes in the queue's archived entries. Their messages are missing,
                      which `allowPartial` has accepted.
                    items:
                      type: string
                    type: array
                  leftOut:
                    additionalProperties:
                      format: int64
                      type: integer
                    description: >-
                      The number of messages that match the range and the selector, for each fate
                      that was not replayed.
                    type: object
                type: object
              snapshots:
                description: The snapshots that are read, and those that were unusable.
                items:
                  description: The state of reading one snapshot.
                  properties:
                    error:
                      description: Why it is unusable, as its reader reports.
                      nullable: true
                      type: string
                    member:
                      description: The member whose volume it is of; absent if the snapshot has lost its labels.
                      nullable: true
                      type: string
                    messages:
                      description: Messages that were sent from it.
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Name of the VolumeSnapshot.
                      type: string
                    queues:
                      description: Queues that were sent from it.
                      format: int64
                      nullable: true
                      type: integer
                    state:
                      default: Reading
                      description: The state of reading a snapshot.
                      enum:
                      - Reading
                      - Done
                      - Unusable
                      type: string
                    streamsLeftOut:
                      description: The streams that were not restored.
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              startedAt:
                description: RFC 3339.
                nullable: true
                type: string
              streamsLeftOut:
                description: The streams that were not restored.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueRestore
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 50 characters: names of Jobs are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 50
        - message: "a restore's spec cannot change: make another MessageQueueRestore"
          rule: self.spec == oldSelf.spec
    served: true
    storage: false
    subresources:
      status: {}
