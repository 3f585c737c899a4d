apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: messagequeuebackups.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - messagequeue
    kind: MessageQueueBackup
    plural: messagequeuebackups
    shortNames:
    - mqb
    singular: messagequeuebackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.totals.messages
      name: Messages
      type: integer
    - jsonPath: .status.totals.queues
      name: Queues
      type: integer
    - jsonPath: .status.completedAt
      name: Completed
      type: date
    - jsonPath: .status.verification.result
      name: Verified
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.method
      name: Method
      priority: 1
      type: string
    - jsonPath: .status.archive.pointTime
      name: Point-Time
      priority: 1
      type: string
    - jsonPath: .status.barrier.pauseMs
      name: Pause-Ms
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "One consistent copy of a MessageQueueCluster. Its spec is immutable: create another backup instead. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              allowPartial:
                default: false
                type: boolean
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
                default: 3600
                format: int32
                maximum: 86400.0
                minimum: 10.0
                type: integer
              method:
                default: VolumeSnapshot
                enum:
                - VolumeSnapshot
                - Archive
                type: string
              retries:
                default: 2
                format: int32
                maximum: 10.0
                minimum: 0.0
                type: integer
              verification:
                nullable: true
                properties:
                  deadlineSeconds:
                    default: 3600
                    format: int32
                    maximum: 86400.0
                    minimum: 10.0
                    type: integer
                  storageClassName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  storageSize:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: storageSize must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                type: object
              volumeSnapshot:
                default:
                  holdUntil: Cut
                  members: Covering
                  owner: Backup
                properties:
                  className:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  errorTimeoutSeconds:
                    format: int32
                    maximum: 86400.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  holdUntil:
                    default: Cut
                    enum:
                    - Cut
                    - ReadyToUse
                    type: string
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    maxProperties: 50
                    type: object
                  members:
                    default: Covering
                    enum:
                    - Covering
                    - All
                    type: string
                  owner:
                    default: Backup
                    enum:
                    - Backup
                    - Cluster
                    - None
                    type: string
                type: object
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: "volumeSnapshot has no effect with method Archive: remove it"
              rule: >-
                self.method != 'Archive' || !(has(self.volumeSnapshot.className) ||
                has(self.volumeSnapshot.labels) || has(self.volumeSnapshot.errorTimeoutSeconds) ||
                self.volumeSnapshot.members != 'Covering' || self.volumeSnapshot.holdUntil != 'Cut' ||
                self.volumeSnapshot.owner != 'Backup')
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
                  bytes:
                    format: int64
                    nullable: true
                    type: integer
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
                  name:
                    type: string
                  point:
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    nullable: true
                    type: string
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
                - name
                - store
                type: object
              attempt:
                default: 0
                format: int32
                type: integer
              barrier:
                nullable: true
                properties:
                  asked:
                    items:
                      type: string
                    type: array
                  at:
                    nullable: true
                    type: string
                  holders:
                    items:
                      items:
                        type: string
                      type: array
                    type: array
                  id:
                    type: string
                  manifestSha256:
                    nullable: true
                    type: string
                  pauseMs:
                    format: int64
                    nullable: true
                    type: integer
                  releasedAt:
                    nullable: true
                    type: string
                  silentSince:
                    nullable: true
                    type: string
                required:
                - id
                type: object
              cluster:
                nullable: true
                properties:
                  clusterID:
                    type: string
                  image:
                    nullable: true
                    type: string
                  members:
                    format: int32
                    type: integer
                  replicationFactor:
                    format: int32
                    nullable: true
                    type: integer
                  storageClassName:
                    nullable: true
                    type: string
                  storageSize:
                    type: string
                required:
                - clusterID
                - members
                - storageSize
                type: object
              completedAt:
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
              copyOf:
                nullable: true
                type: string
              failedMembers:
                items:
                  type: string
                type: array
              failures:
                items:
                  type: string
                type: array
              leftOut:
                items:
                  type: string
                type: array
              leftOutCount:
                default: 0
                format: int64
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
                - Barrier
                - Cutting
                - Finishing
                - Archiving
                type: string
              retryAt:
                nullable: true
                type: string
              snapshots:
                items:
                  properties:
                    creationTime:
                      nullable: true
                      type: string
                    error:
                      nullable: true
                      type: string
                    errorSince:
                      nullable: true
                      type: string
                    member:
                      type: string
                    name:
                      type: string
                    readyToUse:
                      default: false
                      type: boolean
                    restoreSize:
                      nullable: true
                      type: string
                    zone:
                      nullable: true
                      type: string
                  required:
                  - member
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              startedAt:
                nullable: true
                type: string
              totals:
                nullable: true
                properties:
                  bytes:
                    format: int64
                    nullable: true
                    type: integer
                  messages:
                    format: int64
                    nullable: true
                    type: integer
                  queues:
                    default: 0
                    format: int64
                    type: integer
                type: object
              verification:
                nullable: true
                properties:
                  cluster:
                    type: string
                  endedAt:
                    nullable: true
                    type: string
                  message:
                    nullable: true
                    type: string
                  messages:
                    format: int64
                    nullable: true
                    type: integer
                  result:
                    default: Running
                    enum:
                    - Running
                    - Verified
                    - Damaged
                    - Failed
                    type: string
                  seconds:
                    format: int64
                    nullable: true
                    type: integer
                  startedAt:
                    type: string
                required:
                - cluster
                - startedAt
                type: object
            type: object
        required:
        - spec
        title: MessageQueueBackup
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 60 characters: names of snapshots are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 60
        - message: "a backup's spec cannot change: make another MessageQueueBackup"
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
    - jsonPath: .status.totals.messages
      name: Messages
      type: integer
    - jsonPath: .status.totals.queues
      name: Queues
      type: integer
    - jsonPath: .status.completedAt
      name: Completed
      type: date
    - jsonPath: .status.verification.result
      name: Verified
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.method
      name: Method
      priority: 1
      type: string
    - jsonPath: .status.archive.pointTime
      name: Point-Time
      priority: 1
      type: string
    - jsonPath: .status.barrier.pauseMs
      name: Pause-Ms
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "One consistent copy of a MessageQueueCluster. Its spec is immutable: create another backup instead."
        properties:
          spec:
            description: "One consistent copy of a cluster. Its spec is immutable: create another backup instead."
            properties:
              allowPartial:
                default: false
                description: |-
                  Leave queues without quorum out, and list them in the status, instead of failing. With `method: Archive`, the
                  backup may have an earlier state of them.
                type: boolean
              cluster:
                description: The cluster to back up.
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
                default: 3600
                description: Timeout of the backup, in seconds.
                format: int32
                maximum: 86400.0
                minimum: 10.0
                type: integer
              method:
                default: VolumeSnapshot
                description: Where the copy is stored.
                enum:
                - VolumeSnapshot
                - Archive
                type: string
              retries:
                default: 2
                description: |-
                  Retries after a failed attempt, within the deadline: after a minute, then after ten, or earlier if the deadline
                  is near.
                format: int32
                maximum: 10.0
                minimum: 0.0
                type: integer
              verification:
                description: Verifies the completed backup by a test restore.
                nullable: true
                properties:
                  deadlineSeconds:
                    default: 3600
                    description: >-
                      Timeout of the test restore, in seconds. The wait for other verifications and
                      for repairs does not count.
                    format: int32
                    maximum: 86400.0
                    minimum: 10.0
                    type: integer
                  storageClassName:
                    description: "Storage class of that volume and of the volumes made from the snapshots. Default: the backed-up cluster's."
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                  storageSize:
                    description: |-
                      Size of the volume. Default: twice the size of all snapshotted volumes, since the received files and the
                      restored data are there at the same time. For `method: Archive`: the size of a member's volume plus twice the
                      size of the backup.
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: storageSize must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                    - message: must be more than zero, such as 10Gi
                      rule: self.matches('[1-9]')
                type: object
              volumeSnapshot:
                default:
                  holdUntil: Cut
                  members: Covering
                  owner: Backup
                description: "For `method: VolumeSnapshot`."
                properties:
                  className:
                    description: "The VolumeSnapshotClass. Default: the default class of the volumes' driver, or its only one."
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                  errorTimeoutSeconds:
                    description: |-
                      Seconds before the attempt fails while a snapshot is not taken because of storage errors, a quota, or a
                      snapshot-controller that is down.
                      Default: 300. The deadline still applies, and a nearly full disk still ends the attempt.
                    format: int32
                    maximum: 86400.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  holdUntil:
                    default: Cut
                    description: Until when the brokers hold the files of the backup unchanged.
                    enum:
                    - Cut
                    - ReadyToUse
                    type: string
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                        rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                    description: Labels for the snapshots, besides the operator's own.
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        write each key as team or example.com/team, with at most 63 letters, digits,
                        '-', '_' and '.' after the slash
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  members:
                    default: Covering
                    description: Which members' volumes are snapshotted.
                    enum:
                    - Covering
                    - All
                    type: string
                  owner:
                    default: Backup
                    description: "The owner of the snapshots: they are deleted with it."
                    enum:
                    - Backup
                    - Cluster
                    - None
                    type: string
                type: object
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: "volumeSnapshot has no effect with method Archive: remove it"
              rule: >-
                self.method != 'Archive' || !(has(self.volumeSnapshot.className) ||
                has(self.volumeSnapshot.labels) || has(self.volumeSnapshot.errorTimeoutSeconds) ||
                self.volumeSnapshot.members != 'Covering' || self.volumeSnapshot.holdUntil != 'Cut' ||
                self.volumeSnapshot.owner != 'Backup')
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the backup. Only the operator writes it.
            nullable: true
            properties:
              archive:
                description: "With `method: Archive`: where the backup is."
                nullable: true
                properties:
                  bytes:
                    description: The size of its base, before compression.
                    format: int64
                    nullable: true
                    type: integer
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
                  name:
                    description: The backup's name in the archive. Recorded before the brokers are asked.
                    type: string
                  point:
                    description: The number of its point. Absent until the bucket keeps the backup.
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    description: The time of its point, RFC 3339. Everything confirmed before is in the backup.
                    nullable: true
                    type: string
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
                - name
                - store
                type: object
              attempt:
                default: 0
                description: The current attempt, from 1.
                format: int32
                type: integer
              barrier:
                description: The consistent cut through all queues.
                nullable: true
                properties:
                  asked:
                    description: >-
                      The members that were asked to hold files, and have to be told when to release
                      them.
                    items:
                      type: string
                    type: array
                  at:
                    description: When it was taken, RFC 3339. Everything confirmed before is in the backup.
                    nullable: true
                    type: string
                  holders:
                    description: >-
                      Sets of snapshotted members. The snapshots of one member from each set hold all
                      queues.
                    items:
                      items:
                        type: string
                      type: array
                    type: array
                  id:
                    description: The barrier's id on the brokers. Recorded before they are asked.
                    type: string
                  manifestSha256:
                    description: |-
                      SHA-256 of the manifest, hexadecimal. The manifest is a file on every snapshotted volume. It lists all files of
                      the backup with their checksums, and the contents of each queue.
                    nullable: true
                    type: string
                  pauseMs:
                    description: For how long nothing was confirmed or delivered.
                    format: int64
                    nullable: true
                    type: integer
                  releasedAt:
                    description: When all members were told to release their holds, RFC 3339.
                    nullable: true
                    type: string
                  silentSince:
                    description: Since when a member that has to hold files has not responded, RFC 3339.
                    nullable: true
                    type: string
                required:
                - id
                type: object
              cluster:
                description: The cluster at the time of the backup, as a restore needs it.
                nullable: true
                properties:
                  clusterID:
                    description: The cluster's `status.clusterID`.
                    type: string
                  image:
                    description: The broker image.
                    nullable: true
                    type: string
                  members:
                    description: The number of members.
                    format: int32
                    type: integer
                  replicationFactor:
                    description: The number of replicas of a queue without a policy.
                    format: int32
                    nullable: true
                    type: integer
                  storageClassName:
                    description: "The storage class of the snapshotted volumes. With `method: Archive`, the one that the cluster names."
                    nullable: true
                    type: string
                  storageSize:
                    description: Size of each volume.
                    type: string
                required:
                - clusterID
                - members
                - storageSize
                type: object
              completedAt:
                description: RFC 3339.
                nullable: true
                type: string
              conditions:
                description: The conditions of the backup.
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
              copyOf:
                description: |-
                  If this object was imported or copied: the UID of the MessageQueueBackup that took the backup. A copy never
                  deletes snapshots or releases an archive point, and retention ignores it.
                nullable: true
                type: string
              failedMembers:
                description: >-
                  Members whose volumes could not be snapshotted, newest first. A retry chooses
                  others where it can.
                items:
                  type: string
                type: array
              failures:
                description: Why earlier attempts failed, newest first.
                items:
                  type: string
                type: array
              leftOut:
                description: >-
                  Queues that are not in the backup because they had no quorum, as `vhost/name`;
                  at most 20.
                items:
                  type: string
                type: array
              leftOutCount:
                default: 0
                description: The number of all queues that are not in the backup.
                format: int64
                type: integer
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              phase:
                default: Pending
                description: The phase of a backup.
                enum:
                - Completed
                - Failed
                - Pending
                - Barrier
                - Cutting
                - Finishing
                - Archiving
                type: string
              retryAt:
                description: When the next attempt begins, RFC 3339.
                nullable: true
                type: string
              snapshots:
                description: The VolumeSnapshots of the backup.
                items:
                  description: The snapshot of one member's volume.
                  properties:
                    creationTime:
                      description: When the storage took it, RFC 3339.
                      nullable: true
                      type: string
                    error:
                      description: The storage's error message, or why the request has not reached the storage.
                      nullable: true
                      type: string
                    errorSince:
                      description: Since when the snapshot has had errors, RFC 3339.
                      nullable: true
                      type: string
                    member:
                      description: The member whose volume is snapshotted.
                      type: string
                    name:
                      description: Name of the VolumeSnapshot.
                      type: string
                    readyToUse:
                      default: false
                      description: Whether a volume can be restored from the snapshot, as the storage reports it.
                      type: boolean
                    restoreSize:
                      description: The minimum size of a volume that is restored from the snapshot.
                      nullable: true
                      type: string
                    zone:
                      description: The zone of that member.
                      nullable: true
                      type: string
                  required:
                  - member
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
              totals:
                description: The contents of the backup.
                nullable: true
                properties:
                  bytes:
                    description: "Size of the message bodies. Absent with `method: Archive`."
                    format: int64
                    nullable: true
                    type: integer
                  messages:
                    description: "With `method: Archive`, only a verification counts them."
                    format: int64
                    nullable: true
                    type: integer
                  queues:
                    default: 0
                    description: The number of queues.
                    format: int64
                    type: integer
                type: object
              verification:
                description: The verification of the backup.
                nullable: true
                properties:
                  cluster:
                    description: >-
                      The MessageQueueCluster that is created for it and deleted afterwards. Empty
                      while the verification waits.
                    type: string
                  endedAt:
                    description: RFC 3339.
                    nullable: true
                    type: string
                  message:
                    description: The progress, the damage, or why the verification failed.
                    nullable: true
                    type: string
                  messages:
                    description: Messages that were restored and verified.
                    format: int64
                    nullable: true
                    type: integer
                  result:
                    default: Running
                    description: The result of a verification.
                    enum:
                    - Running
                    - Verified
                    - Damaged
                    - Failed
                    type: string
                  seconds:
                    description: Seconds from the request for the cluster until it served.
                    format: int64
                    nullable: true
                    type: integer
                  startedAt:
                    description: RFC 3339.
                    type: string
                required:
                - cluster
                - startedAt
                type: object
            type: object
        required:
        - spec
        title: MessageQueueBackup
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 60 characters: names of snapshots are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 60
        - message: "a backup's spec cannot change: make another MessageQueueBackup"
          rule: self.spec == oldSelf.spec
    served: true
    storage: false
    subresources:
      status: {}
