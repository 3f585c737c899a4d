{{- /* Generated from ../../../crds by `make crds`. */ -}}
{{- if .Values.crds.enabled }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: messagequeueclusters.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - messagequeue
    kind: MessageQueueCluster
    plural: messagequeueclusters
    shortNames:
    - mqc
    singular: messagequeuecluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.readyMembers
      name: Members
      type: string
    - jsonPath: .status.conditions[?(@.type=="ZoneFaultTolerant")].status
      name: Zone-Fault-Tolerant
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.quorum.metadataLeader
      name: Leader
      priority: 1
      type: string
    - jsonPath: .status.failovers.count
      name: Failovers
      priority: 1
      type: integer
    - jsonPath: .status.failovers.lastDurationMs
      name: Last-Failover-Ms
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="BackupHealthy")].status
      name: Backups-Healthy
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="ArchiveHealthy")].status
      name: Archive-Healthy
      priority: 1
      type: string
    - jsonPath: .status.image
      name: Image
      priority: 1
      type: string
    - jsonPath: .status.clusterID
      name: Cluster-ID
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A replicated message broker for AMQP, Kafka, MQTT and STOMP: members spread over zones, each on a volume of its own. holdfast.dev/v1beta1 has the same fields, and describes them."
        properties:
          spec:
            properties:
              activemqCompatibility:
                nullable: true
                type: boolean
              archive:
                nullable: true
                properties:
                  continuous:
                    nullable: true
                    type: boolean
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
                  handOver:
                    type: boolean
                  intervalSeconds:
                    format: int32
                    maximum: 30.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxBacklog:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        maxBacklog must be a part of the volume from 1% to 99%, or a quantity such as
                        2Gi
                      rule: self.matches('^([1-9][0-9]?%|[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?)$')
                  retentionDays:
                    format: int32
                    maximum: 3650.0
                    minimum: 1.0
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
                x-kubernetes-validations:
                - message: handOver needs a continuous archive, which a standby follows
                  rule: "!has(self.handOver) || !self.handOver || !has(self.continuous) || self.continuous"
              audit:
                nullable: true
                properties:
                  level:
                    enum:
                    - "Off"
                    - Changes
                    - All
                    type: string
                required:
                - level
                type: object
              authentication:
                nullable: true
                properties:
                  http:
                    nullable: true
                    properties:
                      basicAuthSecretName:
                        maxLength: 253
                        nullable: true
                        type: string
                      caSecretName:
                        maxLength: 253
                        nullable: true
                        type: string
                      cacheSeconds:
                        format: int32
                        maximum: 86400.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      clientCertSecretName:
                        maxLength: 253
                        nullable: true
                        type: string
                      method:
                        enum:
                        - GET
                        - POST
                        - null
                        nullable: true
                        type: string
                      resourceUrl:
                        maxLength: 2048
                        nullable: true
                        type: string
                      timeoutSeconds:
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      topicUrl:
                        maxLength: 2048
                        nullable: true
                        type: string
                      userUrl:
                        maxLength: 2048
                        type: string
                      vhostUrl:
                        maxLength: 2048
                        nullable: true
                        type: string
                    required:
                    - userUrl
                    type: object
                  issuers:
                    items:
                      properties:
                        additionalAudiences:
                          items:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          maxItems: 50
                          type: array
                        audience:
                          maxLength: 2048
                          type: string
                        audienceClaim:
                          enum:
                          - aud
                          - client_id
                          - null
                          nullable: true
                          type: string
                        caSecretName:
                          maxLength: 253
                          nullable: true
                          type: string
                        console:
                          nullable: true
                          properties:
                            clientId:
                              maxLength: 2048
                              type: string
                            clientSecretName:
                              maxLength: 253
                              nullable: true
                              type: string
                            label:
                              maxLength: 2048
                              nullable: true
                              type: string
                            parameters:
                              additionalProperties:
                                maxLength: 4096
                                type: string
                              maxProperties: 50
                              type: object
                            scopes:
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 50
                              type: array
                          required:
                          - clientId
                          type: object
                        discoveryUrl:
                          maxLength: 2048
                          nullable: true
                          type: string
                        jwksUrl:
                          maxLength: 2048
                          nullable: true
                          type: string
                        keysSecretName:
                          maxLength: 253
                          nullable: true
                          type: string
                        onExpiry:
                          enum:
                          - Close
                          - Keep
                          - null
                          nullable: true
                          type: string
                        rights:
                          enum:
                          - Scopes
                          - Stored
                          - null
                          nullable: true
                          type: string
                        scopeAliases:
                          additionalProperties:
                            items:
                              maxLength: 1024
                              type: string
                            maxItems: 200
                            type: array
                          maxProperties: 1000
                          type: object
                        scopeClaims:
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 50
                          type: array
                        scopePrefix:
                          maxLength: 2048
                          nullable: true
                          type: string
                        url:
                          maxLength: 2048
                          type: string
                        usernameClaims:
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 50
                          type: array
                      required:
                      - audience
                      - url
                      type: object
                    maxItems: 10
                    type: array
                  ldap:
                    nullable: true
                    properties:
                      bindSecretName:
                        maxLength: 253
                        nullable: true
                        type: string
                      caSecretName:
                        maxLength: 253
                        nullable: true
                        type: string
                      groupSearch:
                        nullable: true
                        properties:
                          attribute:
                            maxLength: 2048
                            type: string
                          base:
                            maxLength: 2048
                            type: string
                        required:
                        - attribute
                        - base
                        type: object
                      groups:
                        additionalProperties:
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 200
                          type: array
                        maxProperties: 1000
                        type: object
                      insecure:
                        type: boolean
                      nestedGroupDepth:
                        format: int32
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      urls:
                        items:
                          maxLength: 2048
                          type: string
                        maxItems: 10
                        minItems: 1
                        type: array
                      userBindPattern:
                        maxLength: 2048
                        nullable: true
                        type: string
                      userDnPattern:
                        maxLength: 2048
                        nullable: true
                        type: string
                      userSearch:
                        nullable: true
                        properties:
                          attribute:
                            maxLength: 2048
                            type: string
                          base:
                            maxLength: 2048
                            type: string
                        required:
                        - attribute
                        - base
                        type: object
                    required:
                    - urls
                    type: object
                  scram:
                    nullable: true
                    properties:
                      enabled:
                        type: boolean
                    required:
                    - enabled
                    type: object
                  serviceAccounts:
                    nullable: true
                    properties:
                      enabled:
                        type: boolean
                    required:
                    - enabled
                    type: object
                type: object
              bootstrap:
                nullable: true
                properties:
                  recovery:
                    nullable: true
                    properties:
                      archive:
                        nullable: true
                        properties:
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
                        required:
                        - store
                        type: object
                        x-kubernetes-validations:
                        - message: name only one of time, point and backup
                          rule: "(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) <= 1"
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
                      offsetGap:
                        format: int64
                        maximum: 1000000000000000.0
                        minimum: 0.0
                        nullable: true
                        type: integer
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
                type: object
              controllerName:
                maxLength: 100
                minLength: 1
                nullable: true
                type: string
              defaultUser:
                nullable: true
                properties:
                  passwordKey:
                    default: password
                    maxLength: 253
                    minLength: 1
                    type: string
                  secretName:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  usernameKey:
                    default: username
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - secretName
                type: object
              definitions:
                nullable: true
                properties:
                  configMapName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  key:
                    default: definitions.json
                    maxLength: 253
                    minLength: 1
                    type: string
                  secretName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: name either secretName or configMapName, not both
                  rule: has(self.secretName) != has(self.configMapName)
              demote:
                nullable: true
                properties:
                  acceptLossAfter:
                    maxLength: 41
                    nullable: true
                    pattern: ^[0-9]+-[0-9]+$
                    type: string
                  fencingRecord:
                    maxLength: 41
                    pattern: ^[0-9]+-[0-9]+$
                    type: string
                required:
                - fencingRecord
                type: object
              enablePDB:
                nullable: true
                type: boolean
              health:
                default:
                  failureThreshold: 3
                  intervalSeconds: 5
                  recoverAfterSeconds: 600
                  replaceAfterSeconds: 300
                  successThreshold: 1
                properties:
                  avoidSlowMembers:
                    nullable: true
                    type: boolean
                  failureThreshold:
                    default: 3
                    format: int32
                    maximum: 60.0
                    minimum: 1.0
                    type: integer
                  intervalSeconds:
                    default: 5
                    format: int32
                    maximum: 300.0
                    minimum: 1.0
                    type: integer
                  recoverAfterSeconds:
                    default: 600
                    format: int32
                    maximum: 86400.0
                    minimum: 60.0
                    type: integer
                  replaceAfterSeconds:
                    default: 300
                    format: int32
                    maximum: 86400.0
                    minimum: 60.0
                    type: integer
                  replaceMembers:
                    type: boolean
                  successThreshold:
                    default: 1
                    format: int32
                    maximum: 60.0
                    minimum: 1.0
                    type: integer
                type: object
              hibernate:
                type: boolean
              image:
                maxLength: 500
                minLength: 1
                nullable: true
                type: string
              imagePullPolicy:
                enum:
                - Always
                - IfNotPresent
                - Never
                - null
                nullable: true
                type: string
              imagePullSecrets:
                items:
                  properties:
                    name:
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 10
                type: array
              inheritedMetadata:
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    maxProperties: 50
                    type: object
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    maxProperties: 50
                    type: object
                type: object
              kafkaTopics:
                nullable: true
                properties:
                  autoCreate:
                    nullable: true
                    type: boolean
                  maxMessageBytes:
                    format: int32
                    maximum: 16777216.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  partitions:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  retentionBytes:
                    format: int64
                    maximum: 9007199254740991.0
                    minimum: -1.0
                    nullable: true
                    type: integer
                  retentionMs:
                    format: int64
                    maximum: 9007199254740991.0
                    minimum: -1.0
                    nullable: true
                    type: integer
                type: object
              limits:
                nullable: true
                properties:
                  connections:
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  copyMibPerSecond:
                    format: int32
                    maximum: 1048576.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  diskFreeLimit:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: diskFreeLimit must be a quantity such as 2Gi or 500Mi
                      rule: self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')
                  journalSegmentMib:
                    format: int32
                    maximum: 1024.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  memoryHighWatermark:
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        memoryHighWatermark must be a quantity such as 3Gi or 500Mi, not a share of the
                        memory
                      rule: self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')
                  queues:
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  scrubIntervalSeconds:
                    format: int32
                    maximum: 31536000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  workers:
                    format: int32
                    maximum: 64.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              listeners:
                default:
                  amqp:
                    enabled: true
                  amqps:
                    enabled: true
                  service:
                    type: ClusterIP
                properties:
                  additionalServices:
                    items:
                      properties:
                        annotations:
                          additionalProperties:
                            maxLength: 4096
                            type: string
                          maxProperties: 50
                          type: object
                        externalTrafficPolicy:
                          enum:
                          - Cluster
                          - Local
                          - null
                          nullable: true
                          type: string
                        hostnames:
                          items:
                            maxLength: 253
                            minLength: 1
                            type: string
                          maxItems: 20
                          type: array
                          x-kubernetes-validations:
                          - message: write each as an IP address or a host name in ASCII, without a scheme or a port
                            rule: self.all(name, isIP(name) || name.matches('^([*][.])?[-a-zA-Z0-9._]+$'))
                        labels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          maxProperties: 50
                          type: object
                        listeners:
                          items:
                            enum:
                            - amqp
                            - amqps
                            - kafka
                            - kafkaTLS
                            - stomp
                            - stomps
                            - webStomp
                            - webStompTLS
                            - mqtt
                            - mqtts
                            - webMqtt
                            - webMqttTLS
                            - openwire
                            - openwireTLS
                            - management
                            - managementTLS
                            type: string
                          maxItems: 16
                          minItems: 1
                          type: array
                        loadBalancerClass:
                          maxLength: 317
                          minLength: 1
                          nullable: true
                          type: string
                        loadBalancerSourceRanges:
                          items:
                            maxLength: 49
                            minLength: 1
                            type: string
                          maxItems: 100
                          type: array
                          x-kubernetes-validations:
                          - message: write each network as 203.0.113.0/24, and a single address as 203.0.113.7/32
                            rule: self.all(network, isCIDR(network))
                        name:
                          maxLength: 22
                          minLength: 1
                          pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        nodePorts:
                          additionalProperties:
                            maximum: 65535.0
                            minimum: 1.0
                            type: integer
                          maxProperties: 16
                          type: object
                        trafficDistribution:
                          enum:
                          - PreferClose
                          - PreferSameZone
                          - PreferSameNode
                          - null
                          nullable: true
                          type: string
                        type:
                          default: ClusterIP
                          enum:
                          - ClusterIP
                          - NodePort
                          - LoadBalancer
                          type: string
                      required:
                      - listeners
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "the Services <cluster>-nodes and <cluster>-management are the operator's: choose another name"
                        rule: "!(self.name in ['nodes', 'management'])"
                      - message: "a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove nodePorts and externalTrafficPolicy"
                        rule: >-
                          self.type != 'ClusterIP' || !(has(self.externalTrafficPolicy) ||
                          (has(self.nodePorts) && size(self.nodePorts) > 0))
                      - message: "only a load balancer has a class and source ranges: set type to LoadBalancer, or remove them"
                        rule: >-
                          self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) ||
                          (has(self.loadBalancerSourceRanges) && size(self.loadBalancerSourceRanges) > 0))
                      - message: "nodePorts names a listener that this Service does not have: add it to listeners, or remove its node port"
                        rule: "!has(self.nodePorts) || self.nodePorts.all(key, key in self.listeners)"
                      - message: "labels and annotations that begin with holdfast.dev/ are the operator's: use another prefix"
                        rule: >-
                          (!has(self.labels) || self.labels.all(key, !key.startsWith('holdfast.dev/')))
                          && (!has(self.annotations) || self.annotations.all(key,
                          !key.startsWith('holdfast.dev/')))
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  advertisedAddress:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  amqp:
                    default:
                      enabled: true
                    properties:
                      enabled:
                        default: true
                        type: boolean
                    type: object
                  amqps:
                    default:
                      enabled: true
                    properties:
                      enabled:
                        default: true
                        type: boolean
                    type: object
                  certificateLogin:
                    nullable: true
                    properties:
                      mode:
                        enum:
                        - "Off"
                        - Optional
                        - Required
                        type: string
                      secretName:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      usernameFrom:
                        enum:
                        - CommonName
                        - DistinguishedName
                        - DNS
                        - Email
                        - URI
                        - null
                        nullable: true
                        type: string
                    required:
                    - mode
                    type: object
                    x-kubernetes-validations:
                    - message: "certificateLogin needs secretName: a Secret whose ca.crt has the CAs of the clients' certificates"
                      rule: self.mode == 'Off' || has(self.secretName)
                  clientTLS:
                    nullable: true
                    properties:
                      secretName:
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - secretName
                    type: object
                  extraSans:
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 20
                    type: array
                  kafka:
                    nullable: true
                    properties:
                      advertisedAddress:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      advertisedPort:
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  kafkaTLS:
                    nullable: true
                    properties:
                      advertisedAddress:
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      advertisedPort:
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  management:
                    properties:
                      enabled:
                        default: true
                        type: boolean
                    type: object
                  mqtt:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                      keepOfflineQos0:
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  mqtts:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                      keepOfflineQos0:
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  openwire:
                    nullable: true
                    properties:
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  openwireTLS:
                    nullable: true
                    properties:
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  proxyProtocol:
                    nullable: true
                    properties:
                      from:
                        items:
                          maxLength: 64
                          type: string
                        maxItems: 64
                        minItems: 1
                        type: array
                    required:
                    - from
                    type: object
                  service:
                    default:
                      type: ClusterIP
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        maxProperties: 50
                        type: object
                      exposeManagement:
                        nullable: true
                        type: boolean
                      externalTrafficPolicy:
                        enum:
                        - Cluster
                        - Local
                        - null
                        nullable: true
                        type: string
                      labels:
                        additionalProperties:
                          maxLength: 63
                          type: string
                        maxProperties: 50
                        type: object
                      loadBalancerClass:
                        maxLength: 317
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        items:
                          maxLength: 49
                          minLength: 1
                          type: string
                        maxItems: 100
                        type: array
                        x-kubernetes-validations:
                        - message: "loadBalancerSourceRanges lists networks: write each as 203.0.113.0/24, and a single address as 203.0.113.7/32"
                          rule: self.all(network, isCIDR(network))
                      nodePorts:
                        nullable: true
                        properties:
                          amqp:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          amqps:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          kafka:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          kafkaTLS:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          management:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          managementTLS:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          mqtt:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          mqtts:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          openwire:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          openwireTLS:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          stomp:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          stomps:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webMqtt:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webMqttTLS:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webStomp:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webStompTLS:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                        type: object
                      trafficDistribution:
                        enum:
                        - PreferClose
                        - PreferSameZone
                        - PreferSameNode
                        - null
                        nullable: true
                        type: string
                      type:
                        default: ClusterIP
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: "a ClusterIP has no node ports: set type to NodePort or LoadBalancer, or remove nodePorts"
                      rule: >-
                        self.type != 'ClusterIP' || !has(self.nodePorts) || !(has(self.nodePorts.amqp)
                        || has(self.nodePorts.amqps) || has(self.nodePorts.kafka) ||
                        has(self.nodePorts.kafkaTLS) || has(self.nodePorts.stomp) || has(self.nodePorts.stomps) ||
                        has(self.nodePorts.webStomp) || has(self.nodePorts.webStompTLS) || has(self.nodePorts.mqtt)
                        || has(self.nodePorts.mqtts) || has(self.nodePorts.webMqtt) ||
                        has(self.nodePorts.webMqttTLS) || has(self.nodePorts.openwire) || has(self.nodePorts.openwireTLS)
                        || has(self.nodePorts.management) || has(self.nodePorts.managementTLS))
                    - message: "a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove externalTrafficPolicy"
                      rule: self.type != 'ClusterIP' || !has(self.externalTrafficPolicy)
                    - message: "only a load balancer has source ranges: set type to LoadBalancer, or remove loadBalancerSourceRanges"
                      rule: >-
                        self.type == 'LoadBalancer' || !has(self.loadBalancerSourceRanges) ||
                        size(self.loadBalancerSourceRanges) == 0
                    - message: "only a load balancer has a class: set type to LoadBalancer, or remove loadBalancerClass"
                      rule: self.type == 'LoadBalancer' || !has(self.loadBalancerClass)
                    - message: "exposeManagement is false, so the Service has no management ports: remove them from nodePorts"
                      rule: "!has(self.exposeManagement) || self.exposeManagement || !has(self.nodePorts) || !(has(self.nodePorts.management) || has(self.nodePorts.managementTLS))"
                  stomp:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  stomps:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  webMqtt:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                      keepOfflineQos0:
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  webMqttTLS:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                      keepOfflineQos0:
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  webStomp:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                  webStompTLS:
                    nullable: true
                    properties:
                      allowedOrigins:
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        type: boolean
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "no client could connect: leave at least one of listeners.amqp and listeners.amqps enabled"
                  rule: self.amqp.enabled || self.amqps.enabled
                - message: "service.nodePorts names a listener that is not enabled: enable the listener, or remove its node port"
                  rule: "!has(self.service.nodePorts) || ((self.amqp.enabled || !has(self.service.nodePorts.amqp)) && (self.amqps.enabled || !has(self.service.nodePorts.amqps)) && (!has(self.service.nodePorts.kafka) || (has(self.kafka) && self.kafka.enabled)) && (!has(self.service.nodePorts.kafkaTLS) || (has(self.kafkaTLS) && self.kafkaTLS.enabled)) && (!has(self.service.nodePorts.stomp) || (has(self.stomp) && self.stomp.enabled)) && (!has(self.service.nodePorts.stomps) || (has(self.stomps) && self.stomps.enabled)) && (!has(self.service.nodePorts.webStomp) || (has(self.webStomp) && self.webStomp.enabled)) && (!has(self.service.nodePorts.webStompTLS) || (has(self.webStompTLS) && self.webStompTLS.enabled)) && (!has(self.service.nodePorts.mqtt) || (has(self.mqtt) && self.mqtt.enabled)) && (!has(self.service.nodePorts.mqtts) || (has(self.mqtts) && self.mqtts.enabled)) && (!has(self.service.nodePorts.webMqtt) || (has(self.webMqtt) && self.webMqtt.enabled)) && (!has(self.service.nodePorts.webMqttTLS) || (has(self.webMqttTLS) && self.webMqttTLS.enabled)) && (!has(self.service.nodePorts.openwire) || (has(self.openwire) && self.openwire.enabled)) && (!has(self.service.nodePorts.openwireTLS) || (has(self.openwireTLS) && self.openwireTLS.enabled)) && (!has(self.management) || self.management.enabled || !(has(self.service.nodePorts.management) || has(self.service.nodePorts.managementTLS))))"
                - message: "additionalServices names a listener that is not enabled: enable it, or remove it from the Service"
                  rule: "!has(self.additionalServices) || self.additionalServices.all(it, it.listeners.all(key, key == 'amqp' && has(self.amqp) && self.amqp.enabled || key == 'amqps' && has(self.amqps) && self.amqps.enabled || key == 'kafka' && has(self.kafka) && self.kafka.enabled || key == 'kafkaTLS' && has(self.kafkaTLS) && self.kafkaTLS.enabled || key == 'stomp' && has(self.stomp) && self.stomp.enabled || key == 'stomps' && has(self.stomps) && self.stomps.enabled || key == 'webStomp' && has(self.webStomp) && self.webStomp.enabled || key == 'webStompTLS' && has(self.webStompTLS) && self.webStompTLS.enabled || key == 'mqtt' && has(self.mqtt) && self.mqtt.enabled || key == 'mqtts' && has(self.mqtts) && self.mqtts.enabled || key == 'webMqtt' && has(self.webMqtt) && self.webMqtt.enabled || key == 'webMqttTLS' && has(self.webMqttTLS) && self.webMqttTLS.enabled || key == 'openwire' && has(self.openwire) && self.openwire.enabled || key == 'openwireTLS' && has(self.openwireTLS) && self.openwireTLS.enabled || key == 'management' && (!has(self.management) || self.management.enabled) || key == 'managementTLS' && (!has(self.management) || self.management.enabled)))"
              logLevel:
                enum:
                - error
                - warning
                - info
                - debug
                - Error
                - Warning
                - Info
                - Debug
                - ERROR
                - WARNING
                - INFO
                - DEBUG
                - null
                nullable: true
                type: string
              maintenance:
                nullable: true
                properties:
                  timeZone:
                    default: Etc/UTC
                    maxLength: 64
                    minLength: 1
                    type: string
                  windows:
                    items:
                      properties:
                        duration:
                          maxLength: 8
                          pattern: ^([1-9][0-9]{0,2}h([0-9]{1,2}m)?|[1-9][0-9]{0,3}m)$
                          type: string
                        schedule:
                          maxLength: 100
                          minLength: 1
                          type: string
                      required:
                      - duration
                      - schedule
                      type: object
                    maxItems: 20
                    minItems: 1
                    type: array
                required:
                - windows
                type: object
              members:
                default: 3
                format: int32
                maximum: 9.0
                type: integer
                x-kubernetes-validations:
                - message: "members must be at least 1; to stop every broker and keep the data, set hibernate: true"
                  rule: self >= 1
              paused:
                type: boolean
              placement:
                default:
                  topologyKey: topology.kubernetes.io/zone
                  whenUnsatisfiable: DoNotSchedule
                properties:
                  drainZones:
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                  minDomains:
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  rebalanceAfterSeconds:
                    format: int32
                    maximum: 604800.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  topologyKey:
                    default: topology.kubernetes.io/zone
                    maxLength: 317
                    minLength: 1
                    type: string
                  whenUnsatisfiable:
                    default: DoNotSchedule
                    enum:
                    - DoNotSchedule
                    - ScheduleAnyway
                    type: string
                  zones:
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                    x-kubernetes-validations:
                    - message: "zones lists a zone twice: name each zone once"
                      rule: self.all(z, self.exists_one(other, other == z))
                type: object
              pod:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podIDs:
                enum:
                - Image
                - Platform
                - null
                nullable: true
                type: string
              rabbitmqCompatibility:
                enum:
                - "3.13"
                - "4.3"
                - null
                nullable: true
                type: string
              replication:
                nullable: true
                properties:
                  compression:
                    enum:
                    - none
                    - zstd
                    - null
                    nullable: true
                    type: string
                  factor:
                    format: int32
                    maximum: 9.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: "factor must be odd (1, 3, 5 or 7): an even number of replicas outlives no more losses than one less"
                      rule: self >= 1 && self % 2 == 1
                  minInSyncReplicas:
                    format: int32
                    maximum: 7.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: minInSyncReplicas must be at least 1; leave it out for a majority
                      rule: self >= 1
                type: object
                x-kubernetes-validations:
                - message: "minInSyncReplicas is above factor, so nothing could ever be confirmed: lower it to factor or less"
                  rule: "!has(self.minInSyncReplicas) || !has(self.factor) || self.minInSyncReplicas <= self.factor"
              resources:
                default: {}
                properties:
                  limits:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    maxProperties: 20
                    type: object
                  requests:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    maxProperties: 20
                    type: object
                type: object
              rollout:
                default:
                  drainSeconds: 5
                  smallQueueWaitSeconds: 60
                properties:
                  canary:
                    nullable: true
                    properties:
                      failureThreshold:
                        default: 3
                        format: int32
                        maximum: 100.0
                        minimum: 1.0
                        type: integer
                      intervalSeconds:
                        default: 5
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        type: integer
                      progressDeadlineSeconds:
                        default: 600
                        format: int32
                        maximum: 86400.0
                        minimum: 30.0
                        type: integer
                      stableSeconds:
                        default: 60
                        format: int32
                        maximum: 86400.0
                        minimum: 1.0
                        type: integer
                      timeoutSeconds:
                        default: 5
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        type: integer
                    type: object
                  drainSeconds:
                    default: 5
                    format: int32
                    maximum: 20.0
                    minimum: 1.0
                    type: integer
                  smallQueueWaitSeconds:
                    default: 60
                    format: int32
                    maximum: 3600.0
                    minimum: 0.0
                    type: integer
                type: object
              shovels:
                nullable: true
                properties:
                  allow:
                    items:
                      maxLength: 270
                      minLength: 1
                      type: string
                    maxItems: 200
                    type: array
                  resumeAfterRestore:
                    type: boolean
                  secretNames:
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 20
                    type: array
                type: object
              standby:
                nullable: true
                properties:
                  allowPartial:
                    type: boolean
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
                  offsetGap:
                    format: int64
                    maximum: 1000000000000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  promote:
                    default: Never
                    enum:
                    - Never
                    - Switchover
                    - Failover
                    - ForcedFailover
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
                - store
                type: object
              storage:
                default:
                  deletionPolicy: Retain
                  size: 10Gi
                properties:
                  autoGrow:
                    nullable: true
                    properties:
                      limit:
                        maxLength: 20
                        pattern: ^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)$
                        type: string
                      step:
                        default: 50%
                        maxLength: 20
                        pattern: ^[1-9][0-9]*(%|Mi|Gi|Ti|M|G|T)$
                        type: string
                      thresholdPercent:
                        default: 80
                        format: int32
                        maximum: 95.0
                        minimum: 10.0
                        type: integer
                    required:
                    - limit
                    type: object
                  deletionPolicy:
                    default: Retain
                    enum:
                    - Retain
                    - Delete
                    type: string
                  size:
                    default: 10Gi
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  storageClassName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              topology:
                nullable: true
                properties:
                  argoCDGraceSeconds:
                    format: int32
                    maximum: 3600.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  namespaces:
                    items:
                      properties:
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
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        vhosts:
                          items:
                            maxLength: 255
                            minLength: 1
                            type: string
                          maxItems: 100
                          minItems: 1
                          type: array
                      required:
                      - name
                      - vhosts
                      type: object
                    maxItems: 500
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  prefixedUserNames:
                    type: boolean
                  selectedNamespaces:
                    nullable: true
                    properties:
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
                      selector:
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                              required:
                              - key
                              - operator
                              type: object
                            type: array
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                      vhostPrefix:
                        maxLength: 190
                        minLength: 1
                        type: string
                    required:
                    - selector
                    - vhostPrefix
                    type: object
                type: object
              version:
                maxLength: 128
                minLength: 1
                nullable: true
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]*$
                type: string
            type: object
            x-kubernetes-validations:
            - message: >-
                set either image (a full reference) or version (a tag of the operator's default
                image), not both
              rule: "!(has(self.image) && has(self.version))"
            - message: "set either standby or bootstrap.recovery, not both: a standby begins with its primary's archive"
              rule: "!(has(self.standby) && has(self.bootstrap) && has(self.bootstrap.recovery))"
            - message: demote needs archive, which holds the fencing record
              rule: "!has(self.demote) || has(self.archive)"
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
              appliedSpec:
                nullable: true
                type: string
              archive:
                nullable: true
                properties:
                  armed:
                    nullable: true
                    type: string
                  backlogBytes:
                    default: 0
                    format: int64
                    type: integer
                  backups:
                    items:
                      properties:
                        name:
                          type: string
                        point:
                          format: int64
                          type: integer
                        pointTime:
                          type: string
                      required:
                      - name
                      - point
                      - pointTime
                      type: object
                    type: array
                  demotionArmed:
                    nullable: true
                    type: string
                  firstPoint:
                    nullable: true
                    type: string
                  gaps:
                    items:
                      properties:
                        from:
                          type: string
                        to:
                          nullable: true
                          type: string
                      required:
                      - from
                      type: object
                    type: array
                  handOver:
                    nullable: true
                    properties:
                      id:
                        type: string
                      stage:
                        type: string
                    required:
                    - id
                    - stage
                    type: object
                  lastExactPoint:
                    nullable: true
                    type: string
                  lastPoint:
                    nullable: true
                    type: string
                  queuesBehind:
                    items:
                      type: string
                    type: array
                  store:
                    nullable: true
                    type: string
                type: object
              binding:
                nullable: true
                properties:
                  formerUsernames:
                    items:
                      type: string
                    type: array
                  name:
                    type: string
                  resourceVersion:
                    nullable: true
                    type: string
                  username:
                    nullable: true
                    type: string
                required:
                - name
                type: object
              clusterID:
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
              decisions:
                items:
                  properties:
                    message:
                      type: string
                    outcome:
                      enum:
                      - Done
                      - Held
                      type: string
                    reason:
                      type: string
                    since:
                      type: string
                  required:
                  - message
                  - outcome
                  - reason
                  - since
                  type: object
                type: array
              definitions:
                nullable: true
                properties:
                  digest:
                    type: string
                  refused:
                    nullable: true
                    type: string
                required:
                - digest
                type: object
              divergedMembers:
                items:
                  type: string
                type: array
              drainedZones:
                items:
                  type: string
                type: array
              earlierArchives:
                items:
                  properties:
                    clusterID:
                      type: string
                    fencingRecord:
                      type: string
                    url:
                      type: string
                  required:
                  - clusterID
                  - fencingRecord
                  - url
                  type: object
                type: array
              failovers:
                nullable: true
                properties:
                  count:
                    default: 0
                    format: int64
                    type: integer
                  lastAt:
                    nullable: true
                    type: string
                  lastDurationMs:
                    format: int64
                    nullable: true
                    type: integer
                type: object
              founder:
                nullable: true
                properties:
                  member:
                    type: string
                  uuid:
                    type: string
                required:
                - member
                - uuid
                type: object
              image:
                nullable: true
                type: string
              leaving:
                nullable: true
                properties:
                  avoidedZones:
                    items:
                      type: string
                    type: array
                  bytesAtFirst:
                    format: int64
                    nullable: true
                    type: integer
                  bytesLeft:
                    format: int64
                    nullable: true
                    type: integer
                  left:
                    default: false
                    type: boolean
                  name:
                    type: string
                  replacedBecause:
                    nullable: true
                    type: string
                  replicas:
                    default: 0
                    format: int64
                    type: integer
                  secondsLeft:
                    format: int64
                    nullable: true
                    type: integer
                  since:
                    type: string
                  successor:
                    nullable: true
                    type: string
                  targetZone:
                    nullable: true
                    type: string
                required:
                - name
                - since
                type: object
              memberCount:
                default: 0
                format: int32
                type: integer
              members:
                items:
                  properties:
                    diskUsedPercent:
                      format: int32
                      nullable: true
                      type: integer
                    lagging:
                      default: 0
                      format: int64
                      type: integer
                    leaders:
                      default: 0
                      format: int64
                      type: integer
                    name:
                      type: string
                    node:
                      nullable: true
                      type: string
                    ready:
                      default: false
                      type: boolean
                    replicas:
                      default: 0
                      format: int64
                      type: integer
                    state:
                      nullable: true
                      type: string
                    uuid:
                      nullable: true
                      type: string
                    version:
                      nullable: true
                      type: string
                    zone:
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              podIDs:
                enum:
                - Image
                - Platform
                - null
                nullable: true
                type: string
              progress:
                nullable: true
                properties:
                  behind:
                    default: 0
                    format: int64
                    type: integer
                  generation:
                    default: 0
                    format: int64
                    type: integer
                  outdated:
                    default: 0
                    format: int64
                    type: integer
                  since:
                    default: ""
                    type: string
                  unready:
                    default: 0
                    format: int64
                    type: integer
                type: object
              quorum:
                nullable: true
                properties:
                  live:
                    default: 0
                    format: int32
                    type: integer
                  metadataLeader:
                    nullable: true
                    type: string
                  present:
                    default: false
                    type: boolean
                type: object
              readyImage:
                nullable: true
                type: string
              readyMembers:
                nullable: true
                type: string
              rebalanceFailures:
                additionalProperties:
                  properties:
                    count:
                      format: int32
                      type: integer
                    message:
                      type: string
                    retryAt:
                      type: string
                  required:
                  - count
                  - message
                  - retryAt
                  type: object
                type: object
              replication:
                nullable: true
                properties:
                  factor:
                    format: int32
                    nullable: true
                    type: integer
                  minInSyncReplicas:
                    format: int32
                    nullable: true
                    type: integer
                type: object
              requests:
                items:
                  properties:
                    kind:
                      enum:
                      - Restart
                      - RestartMember
                      - ReplaceMember
                      type: string
                    pending:
                      items:
                        properties:
                          name:
                            type: string
                          podUID:
                            nullable: true
                            type: string
                        required:
                        - name
                        type: object
                      type: array
                    refusal:
                      nullable: true
                      type: string
                    value:
                      type: string
                  required:
                  - kind
                  - value
                  type: object
                type: array
              restore:
                nullable: true
                properties:
                  archive:
                    nullable: true
                    type: string
                  barrier:
                    type: string
                  bytesNeeded:
                    default: 0
                    format: int64
                    type: integer
                  bytesPresent:
                    default: 0
                    format: int64
                    type: integer
                  completedAt:
                    nullable: true
                    type: string
                  damaged:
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
                  manifestSha256:
                    type: string
                  messages:
                    format: int64
                    nullable: true
                    type: integer
                  point:
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    nullable: true
                    type: string
                  queues:
                    format: int64
                    nullable: true
                    type: integer
                  queuesBehind:
                    items:
                      type: string
                    type: array
                  startedAt:
                    nullable: true
                    type: string
                type: object
              rollout:
                nullable: true
                properties:
                  clusterID:
                    nullable: true
                    type: string
                  lastGoodSpec:
                    nullable: true
                    type: string
                  update:
                    nullable: true
                    properties:
                      checking:
                        nullable: true
                        properties:
                          name:
                            type: string
                          since:
                            type: string
                        required:
                        - name
                        - since
                        type: object
                      failingBefore:
                        items:
                          type: string
                        type: array
                      failure:
                        nullable: true
                        type: string
                      since:
                        type: string
                      template:
                        type: string
                    required:
                    - since
                    - template
                    type: object
                type: object
              selector:
                nullable: true
                type: string
              smallQueueWait:
                nullable: true
                properties:
                  podUID:
                    type: string
                  since:
                    type: string
                required:
                - podUID
                - since
                type: object
              standby:
                nullable: true
                properties:
                  armed:
                    nullable: true
                    type: string
                  fencingRecord:
                    nullable: true
                    type: string
                  lagSeconds:
                    format: int64
                    nullable: true
                    type: integer
                  point:
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    nullable: true
                    type: string
                  promotedAt:
                    nullable: true
                    type: string
                  promotion:
                    enum:
                    - Never
                    - Switchover
                    - Failover
                    - ForcedFailover
                    - null
                    nullable: true
                    type: string
                  queuesBehind:
                    items:
                      type: string
                    type: array
                  unfenced:
                    type: boolean
                type: object
            type: object
        required:
        - spec
        title: MessageQueueCluster
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 40 characters: names of pods, Services and Secrets are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 40
        - message: "metadata.name names Services: start with a letter, then lower-case letters, digits and '-', such as 'orders-1'"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.members
        statusReplicasPath: .status.memberCount
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.readyMembers
      name: Members
      type: string
    - jsonPath: .status.conditions[?(@.type=="ZoneFaultTolerant")].status
      name: Zone-Fault-Tolerant
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.quorum.metadataLeader
      name: Leader
      priority: 1
      type: string
    - jsonPath: .status.failovers.count
      name: Failovers
      priority: 1
      type: integer
    - jsonPath: .status.failovers.lastDurationMs
      name: Last-Failover-Ms
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="BackupHealthy")].status
      name: Backups-Healthy
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="ArchiveHealthy")].status
      name: Archive-Healthy
      priority: 1
      type: string
    - jsonPath: .status.image
      name: Image
      priority: 1
      type: string
    - jsonPath: .status.clusterID
      name: Cluster-ID
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "A replicated message broker for AMQP, Kafka, MQTT and STOMP: members spread over zones, each on a volume of its own."
        properties:
          spec:
            description: "A replicated message broker for AMQP, Kafka, MQTT and STOMP: members spread over zones, each on a volume of its own."
            properties:
              activemqCompatibility:
                description: |-
                  If true, new AMQP 1.0 and STOMP connections follow ActiveMQ's conventions, such as `ActiveMQ.DLQ`, virtual topics
                  and unique client ids. OpenWire always does. Default: false.
                nullable: true
                type: boolean
              archive:
                description: |-
                  An archive in object storage or on a shared volume, for backups, point-in-time recovery (PITR) and standbys. A
                  change causes a rolling restart. Removing it deletes no archived data.
                nullable: true
                properties:
                  continuous:
                    description: "If false, only backups are written: no point-in-time recovery, and no standby. Default: true."
                    nullable: true
                    type: boolean
                  encryption:
                    description: "Default: objects are compressed and have checksums, but are not encrypted."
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
                  handOver:
                    description: |-
                      Changing this to true begins a switchover: the cluster closes its clients, and stores a last point for a standby.
                      Changing it back lets the cluster serve again, unless a standby has been promoted. It restarts no pod. It has no
                      effect if it is true from the cluster's beginning.
                    type: boolean
                  intervalSeconds:
                    description: "Seconds between uploads, which is about the RPO of a failover. Default: 5."
                    format: int32
                    maximum: 30.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxBacklog:
                    description: |-
                      How much each member keeps for a store that is slow or down: a percentage of its volume, or a quantity. Beyond
                      that, the archive gets a gap. Default: `20%`.
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        maxBacklog must be a part of the volume from 1% to 99%, or a quantity such as
                        2Gi
                      rule: self.matches('^([1-9][0-9]?%|[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?)$')
                  retentionDays:
                    description: "The recovery window in days. Backups are kept longer. Default: 7."
                    format: int32
                    maximum: 3650.0
                    minimum: 1.0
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
                required:
                - store
                type: object
                x-kubernetes-validations:
                - message: handOver needs a continuous archive, which a standby follows
                  rule: "!has(self.handOver) || !self.handOver || !has(self.continuous) || self.continuous"
              audit:
                description: "The audit log, which brokers write to standard output as JSON lines. Default: off."
                nullable: true
                properties:
                  level:
                    description: |-
                      `Changes`: changes, refused logins and refused permissions. `All`: also connections and consumers. `Off` (write it
                      in quotes in YAML): nothing.
                    enum:
                    - "Off"
                    - Changes
                    - All
                    type: string
                required:
                - level
                type: object
              authentication:
                description: |-
                  Logins with tokens, LDAP, an HTTP service and SCRAM. A change causes a rolling restart; a change of a Secret
                  that it names does not.
                nullable: true
                properties:
                  http:
                    description: A service for RabbitMQ's HTTP back end.
                    nullable: true
                    properties:
                      basicAuthSecretName:
                        description: A Secret with `username` and `password`, for basic authentication.
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      caSecretName:
                        description: "A Secret with the service's CA in `ca.crt`. Default: the public CAs."
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      cacheSeconds:
                        description: "How long a decision is cached. Default: 15."
                        format: int32
                        maximum: 86400.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      clientCertSecretName:
                        description: A Secret with `tls.crt` and `tls.key`, for mutual TLS.
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      method:
                        description: "Default: `GET`, which puts passwords into URLs."
                        enum:
                        - GET
                        - POST
                        - null
                        nullable: true
                        type: string
                      resourceUrl:
                        description: Decides access to queues and exchanges.
                        maxLength: 2048
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must be an HTTP or HTTPS URL without a password
                          rule: self.matches('^((?i)https?://[^/?#@ ]+([/?][^# ]*)?)$')
                      timeoutSeconds:
                        description: "How long a request may take. Default: 5."
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      topicUrl:
                        description: Decides access to topics.
                        maxLength: 2048
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must be an HTTP or HTTPS URL without a password
                          rule: self.matches('^((?i)https?://[^/?#@ ]+([/?][^# ]*)?)$')
                      userUrl:
                        description: >-
                          Decides logins. Without the other URLs, stored users with the tag `auth:http`
                          have the permissions.
                        maxLength: 2048
                        type: string
                        x-kubernetes-validations:
                        - message: must be an HTTP or HTTPS URL without a password
                          rule: self.matches('^((?i)https?://[^/?#@ ]+([/?][^# ]*)?)$')
                      vhostUrl:
                        description: Decides access to virtual hosts.
                        maxLength: 2048
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must be an HTTP or HTTPS URL without a password
                          rule: self.matches('^((?i)https?://[^/?#@ ]+([/?][^# ]*)?)$')
                    required:
                    - userUrl
                    type: object
                    x-kubernetes-validations:
                    - message: set vhostUrl, resourceUrl and topicUrl, or none of them
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (has(self.vhostUrl) == has(self.resourceUrl) &&
                        has(self.vhostUrl) == has(self.topicUrl))
                    - message: set vhostUrl, resourceUrl and topicUrl, or none of them
                      rule: >-
                        (has(self.vhostUrl) == has(self.resourceUrl) && has(self.vhostUrl) ==
                        has(self.topicUrl)) || !(has(oldSelf.vhostUrl) == has(oldSelf.resourceUrl) &&
                        has(oldSelf.vhostUrl) == has(oldSelf.topicUrl))
                    - message: "certificates have no effect without TLS: write https:// in userUrl"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (!(has(self.caSecretName) ||
                        has(self.clientCertSecretName)) || self.userUrl.matches('^(?i)https'))
                    - message: "certificates have no effect without TLS: write https:// in userUrl"
                      rule: >-
                        (!(has(self.caSecretName) || has(self.clientCertSecretName)) ||
                        self.userUrl.matches('^(?i)https')) || !(!(has(oldSelf.caSecretName) ||
                        has(oldSelf.clientCertSecretName)) || oldSelf.userUrl.matches('^(?i)https'))
                  issuers:
                    description: >-
                      OAuth 2 and OpenID Connect issuers whose JWTs are accepted as a password or a
                      bearer token.
                    items:
                      properties:
                        additionalAudiences:
                          description: Accepted in place of `audience`.
                          items:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          maxItems: 50
                          type: array
                        audience:
                          description: >-
                            What the tokens' claim `aud` must contain. RabbitMQ calls it
                            `resource_server_id`.
                          maxLength: 2048
                          type: string
                          x-kubernetes-validations:
                          - message: must not be empty
                            rule: self != ''
                        audienceClaim:
                          description: "The claim with the audience: `client_id` for Cognito. Default: `aud`."
                          enum:
                          - aud
                          - client_id
                          - null
                          nullable: true
                          type: string
                        caSecretName:
                          description: "A Secret with the CA of the issuer's certificate in the key `ca.crt`. Default: the public CAs."
                          maxLength: 253
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                            rule: >-
                              self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                        console:
                          description: Enables single sign-on in the console.
                          nullable: true
                          properties:
                            clientId:
                              description: >-
                                The console's client at the issuer. Its redirect URI is the console's address,
                                with a slash at the end.
                              maxLength: 2048
                              type: string
                              x-kubernetes-validations:
                              - message: must not be empty
                                rule: self != ''
                            clientSecretName:
                              description: "For a confidential client: a Secret with the key `clientSecret`. Browsers never get it."
                              maxLength: 253
                              nullable: true
                              type: string
                              x-kubernetes-validations:
                              - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                                rule: >-
                                  self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                            label:
                              description: "The issuer's name on the login page. Default: its URL."
                              maxLength: 2048
                              nullable: true
                              type: string
                            parameters:
                              additionalProperties:
                                maxLength: 4096
                                type: string
                              description: >-
                                Further parameters of the authorization request, such as `audience` or
                                `resource`.
                              maxProperties: 50
                              type: object
                              x-kubernetes-validations:
                              - message: "the console sets client_id, code_challenge*, redirect_uri, response_*, scope and state: remove them"
                                rule: >-
                                  self.all(name,
                                  !name.matches('^(client_id|code_challenge(_method)?|redirect_uri|response_(mode|type)|scope|state)$'))
                            scopes:
                              description: "The scopes to request. Default: `openid` and `profile`."
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 50
                              type: array
                          required:
                          - clientId
                          type: object
                        discoveryUrl:
                          description: The HTTPS URL of the OpenID configuration, if it is not below `url`.
                          maxLength: 2048
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: must be an HTTPS URL
                            rule: self.matches('^((?i)https://[^/?# ]+[^ ]*)$')
                        jwksUrl:
                          description: The HTTPS URL of the keys, instead of the one in the OpenID configuration.
                          maxLength: 2048
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: must be an HTTPS URL
                            rule: self.matches('^((?i)https://[^/?# ]+[^ ]*)$')
                        keysSecretName:
                          description: A Secret with fixed keys, as a JSON Web Key Set in the key `jwks.json`.
                          maxLength: 253
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                            rule: >-
                              self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                        onExpiry:
                          description: "Whether a connection is closed when its token expires. Default: `Close`."
                          enum:
                          - Close
                          - Keep
                          - null
                          nullable: true
                          type: string
                        rights:
                          description: |-
                            `Scopes` (the default): the token has the permissions. `Stored`: the cluster's user of the same name has them,
                            and needs the tag `auth:URL`.
                          enum:
                          - Scopes
                          - Stored
                          - null
                          nullable: true
                          type: string
                        scopeAliases:
                          additionalProperties:
                            items:
                              maxLength: 1024
                              type: string
                            maxItems: 200
                            type: array
                          description: The scopes that each role or group stands for, with their prefix.
                          maxProperties: 1000
                          type: object
                        scopeClaims:
                          description: >-
                            Claims with scopes besides `scope`, as dotted paths such as
                            `realm_access.roles`.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 50
                          type: array
                        scopePrefix:
                          description: "What the scopes for this cluster begin with. It may be empty. Default: the audience and a dot."
                          maxLength: 2048
                          nullable: true
                          type: string
                        url:
                          description: >-
                            The tokens' claim `iss`, exactly. The keys are found through its OpenID
                            configuration, over HTTPS.
                          maxLength: 2048
                          type: string
                        usernameClaims:
                          description: Claims with the user's name, tried in order before `sub` and `client_id`.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 50
                          type: array
                      required:
                      - audience
                      - url
                      type: object
                      x-kubernetes-validations:
                      - message: >-
                          url must be the tokens' claim iss, an HTTPS URL such as
                          https://id.example.com/realms/shop
                        rule: >-
                          self.url.matches('^(?i)https://[^/?# ]+[^ ]*$') || (!has(self.console) &&
                          (has(self.jwksUrl) || has(self.keysSecretName)) && !(self.url in ['', 'ldap']))
                      - message: "discoveryUrl has no effect with given keys and no console: remove it"
                        rule: "!has(self.discoveryUrl) || has(self.console) || !(has(self.jwksUrl) || has(self.keysSecretName))"
                      - message: set either jwksUrl or keysSecretName
                        rule: "!has(self.jwksUrl) || !has(self.keysSecretName)"
                      - message: "'rights: Stored' ignores scopes: remove scopePrefix, scopeClaims and scopeAliases"
                        rule: >-
                          self.?rights.orValue('') != 'Stored' || (!has(self.scopePrefix) &&
                          size(self.?scopeClaims.orValue([])) == 0 && size(self.?scopeAliases.orValue({})) == 0)
                    maxItems: 10
                    type: array
                    x-kubernetes-validations:
                    - message: "a url is listed twice: keep one entry for each issuer"
                      rule: self.all(one, self.exists_one(other, other.url == one.url))
                  ldap:
                    description: >-
                      An LDAP directory that checks the passwords of users who have none in the
                      cluster.
                    nullable: true
                    properties:
                      bindSecretName:
                        description: >-
                          A Secret with the keys `username` (a DN) and `password` of the account that
                          searches the directory.
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      caSecretName:
                        description: "A Secret with the CA of the servers' certificates in the key `ca.crt`. Default: the public CAs."
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      groupSearch:
                        description: "Finds the groups whose attribute, such as `member`, names the user. Default: the user's `memberOf`."
                        nullable: true
                        properties:
                          attribute:
                            description: The attribute to compare.
                            maxLength: 2048
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one attribute, such as uid, and no filter
                              rule: self.matches('^([-A-Za-z0-9.:]+)$')
                          base:
                            description: The DN of the subtree to search.
                            maxLength: 2048
                            type: string
                            x-kubernetes-validations:
                            - message: must be a DN, such as ou=people,dc=example,dc=com
                              rule: self.contains('=')
                        required:
                        - attribute
                        - base
                        type: object
                      groups:
                        additionalProperties:
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 200
                          type: array
                        description: |-
                          The scopes of each group, by its DN. Without groups, the cluster's user of the same name has the permissions,
                          and needs the tag `auth:ldap`.
                        maxProperties: 1000
                        type: object
                        x-kubernetes-validations:
                        - message: each key must be a group's whole DN, such as cn=mq,ou=groups,dc=example,dc=com
                          rule: self.all(group, group.contains('='))
                      insecure:
                        description: Use `ldap://` without StartTLS, so that passwords travel in clear text.
                        type: boolean
                      nestedGroupDepth:
                        description: "How many levels of parent groups count. Default: 0."
                        format: int32
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      urls:
                        description: "The servers of one directory: `ldaps://HOST`, or `ldap://HOST` for StartTLS."
                        items:
                          maxLength: 2048
                          type: string
                          x-kubernetes-validations:
                          - message: must be ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS
                            rule: self.matches('^((?i)ldaps?://[^/?# ]+/?)$')
                        maxItems: 10
                        minItems: 1
                        type: array
                      userBindPattern:
                        description: Binds as `${username}@DOMAIN` or `DOMAIN\${username}` before `userSearch`.
                        maxLength: 2048
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must be ${username}@DOMAIN or DOMAIN\${username}
                          rule: self.matches('^([$][{]username[}]@[^@$\\\\]+|[^@$\\\\]+\\\\[$][{]username[}])$')
                      userDnPattern:
                        description: >-
                          The users' DN, such as `uid=${username},ou=people,dc=example,dc=com`. Set this
                          or `userSearch`.
                        maxLength: 2048
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            must be a DN that begins with the user's name, such as
                            uid=${username},ou=people,dc=example,dc=com
                          rule: self.matches('^[-A-Za-z0-9.:]+=[$][{]username[}],')
                      userSearch:
                        description: >-
                          Finds the one entry whose attribute, such as `sAMAccountName`, has the user's
                          name.
                        nullable: true
                        properties:
                          attribute:
                            description: The attribute to compare.
                            maxLength: 2048
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one attribute, such as uid, and no filter
                              rule: self.matches('^([-A-Za-z0-9.:]+)$')
                          base:
                            description: The DN of the subtree to search.
                            maxLength: 2048
                            type: string
                            x-kubernetes-validations:
                            - message: must be a DN, such as ou=people,dc=example,dc=com
                              rule: self.contains('=')
                        required:
                        - attribute
                        - base
                        type: object
                    required:
                    - urls
                    type: object
                    x-kubernetes-validations:
                    - message: set either userSearch or userDnPattern
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (has(self.userDnPattern) != has(self.userSearch))
                    - message: set either userSearch or userDnPattern
                      rule: >-
                        (has(self.userDnPattern) != has(self.userSearch)) ||
                        !(has(oldSelf.userDnPattern) != has(oldSelf.userSearch))
                    - message: "insecure has no effect on ldaps://: remove it, and name the server's CA in caSecretName"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (!self.?insecure.orValue(false) || self.urls.exists(it,
                        it.matches('^(?i)ldap:')))
                    - message: "insecure has no effect on ldaps://: remove it, and name the server's CA in caSecretName"
                      rule: >-
                        (!self.?insecure.orValue(false) || self.urls.exists(it,
                        it.matches('^(?i)ldap:'))) || !(!oldSelf.?insecure.orValue(false) || oldSelf.urls.exists(it,
                        it.matches('^(?i)ldap:')))
                    - message: "groupSearch has no effect without groups: add groups, or remove it"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (!has(self.groupSearch) || size(self.?groups.orValue({}))
                        > 0)
                    - message: "groupSearch has no effect without groups: add groups, or remove it"
                      rule: >-
                        (!has(self.groupSearch) || size(self.?groups.orValue({})) > 0) ||
                        !(!has(oldSelf.groupSearch) || size(oldSelf.?groups.orValue({})) > 0)
                    - message: userBindPattern needs userSearch
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (!has(self.userBindPattern) || has(self.userSearch))
                    - message: userBindPattern needs userSearch
                      rule: >-
                        (!has(self.userBindPattern) || has(self.userSearch)) ||
                        !(!has(oldSelf.userBindPattern) || has(oldSelf.userSearch))
                    - message: "nestedGroupDepth has no effect without groups, or with memberUid: remove it"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (self.?nestedGroupDepth.orValue(0) == 0 ||
                        (size(self.?groups.orValue({})) > 0 && !(has(self.groupSearch) &&
                        self.groupSearch.attribute.matches('^(?i)memberUid$'))))
                    - message: "nestedGroupDepth has no effect without groups, or with memberUid: remove it"
                      rule: >-
                        (self.?nestedGroupDepth.orValue(0) == 0 || (size(self.?groups.orValue({})) > 0
                        && !(has(self.groupSearch) &&
                        self.groupSearch.attribute.matches('^(?i)memberUid$')))) || !(oldSelf.?nestedGroupDepth.orValue(0) == 0 ||
                        (size(oldSelf.?groups.orValue({})) > 0 && !(has(oldSelf.groupSearch) &&
                        oldSelf.groupSearch.attribute.matches('^(?i)memberUid$'))))
                  scram:
                    description: SCRAM-SHA-256 and SCRAM-SHA-512 for Kafka clients.
                    nullable: true
                    properties:
                      enabled:
                        description: >-
                          Stores verifiers with passwords. If stolen, they are easier to crack than
                          argon2id hashes.
                        type: boolean
                    required:
                    - enabled
                    type: object
                  serviceAccounts:
                    description: >-
                      Lets pods log in with a projected ServiceAccount token for the audience
                      `holdfast:NAMESPACE/CLUSTER`.
                    nullable: true
                    properties:
                      enabled:
                        description: Each ServiceAccount also needs a User with its `serviceAccountName`.
                        type: boolean
                    required:
                    - enabled
                    type: object
                type: object
              bootstrap:
                description: How a new cluster is bootstrapped.
                nullable: true
                properties:
                  recovery:
                    description: |-
                      The backup that bootstraps a new cluster: users, queues, policies and messages. The new cluster has its own
                      identity. The field is used only while every disk is blank, so it can stay in the spec. Default: the cluster
                      begins empty.
                    nullable: true
                    properties:
                      archive:
                        description: >-
                          An archive, as of a time, a point or a backup. It needs only the bucket and the
                          keys.
                        nullable: true
                        properties:
                          allowPartial:
                            description: Accept a point with queues behind, or one more than 5 s before `time`.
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
                            description: Required if the archive is encrypted.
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
                        required:
                        - store
                        type: object
                        x-kubernetes-validations:
                        - message: name only one of time, point and backup
                          rule: "(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) <= 1"
                      backup:
                        description: A completed MessageQueueBackup.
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
                      offsetGap:
                        description: |-
                          How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
                          external checkpoints must then be reset. Default: offsets jump, so that none is used twice.
                        format: int64
                        maximum: 1000000000000000.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      storageClassName:
                        description: |-
                          The storage class for volumes made from the snapshots. Default: the cluster's `storage.storageClassName`, or
                          else the class of the backed-up volumes if it exists.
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
                type: object
              controllerName:
                description: >-
                  The operator that manages this cluster, by its `--controller-name`, if several
                  share a Kubernetes cluster.
                maxLength: 100
                minLength: 1
                nullable: true
                type: string
              defaultUser:
                description: "The default user's name and password, from a Secret of your own. Default: the operator generates them."
                nullable: true
                properties:
                  passwordKey:
                    default: password
                    description: The key of the password in the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a key of a Secret or ConfigMap: letters, digits, '-', '_' and '.'"
                      rule: self.matches('^([-A-Za-z0-9_.]+)$')
                  secretName:
                    description: |-
                      A Secret in the cluster's namespace, which the operator only reads. Its changes reach the brokers and the
                      connection Secret automatically. If it is named `<cluster>-default-user`, the connection Secret is
                      `<cluster>-connection`.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                  usernameKey:
                    default: username
                    description: The key of the user's name in the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a key of a Secret or ConfigMap: letters, digits, '-', '_' and '.'"
                      rule: self.matches('^([-A-Za-z0-9_.]+)$')
                required:
                - secretName
                type: object
              definitions:
                description: |-
                  A file of definitions, as RabbitMQ exports them: users, permissions, policies, queues, exchanges and bindings.
                  It is imported when it changes. Objects of the cluster that are not in the file are kept. The cluster is not
                  Ready until all of it is imported. Its entry for the default user is ignored.
                nullable: true
                properties:
                  configMapName:
                    description: The ConfigMap with the file.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                  key:
                    default: definitions.json
                    description: The file's key in the Secret or ConfigMap.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a key of a Secret or ConfigMap: letters, digits, '-', '_' and '.'"
                      rule: self.matches('^([-A-Za-z0-9_.]+)$')
                  secretName:
                    description: The Secret with the file. Definitions with users belong in a Secret.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: name either secretName or configMapName, not both
                  rule: has(self.secretName) != has(self.configMapName)
              demote:
                description: |-
                  Failback in place: a superseded primary drops its data, and follows the successor's archive that `standby` names.
                  It acts only when it is changed on an existing cluster. Keep it afterwards: a manifest without the last
                  demotion's record neither promotes nor hands over.
                nullable: true
                properties:
                  acceptLossAfter:
                    description: |-
                      The same record again, to accept the loss of messages that this cluster has not archived. Any other record has
                      no effect.
                    maxLength: 41
                    nullable: true
                    pattern: ^[0-9]+-[0-9]+$
                    type: string
                  fencingRecord:
                    description: |-
                      The successor's `status.standby.fencingRecord`. It counts only while that is the current record of this
                      cluster's archive.
                    maxLength: 41
                    pattern: ^[0-9]+-[0-9]+$
                    type: string
                required:
                - fencingRecord
                type: object
              enablePDB:
                description: |-
                  Whether the cluster has a PodDisruptionBudget. Without one, drains of nodes can evict a majority of the members
                  at once. Default: true.
                nullable: true
                type: boolean
              health:
                default:
                  failureThreshold: 3
                  intervalSeconds: 5
                  recoverAfterSeconds: 600
                  replaceAfterSeconds: 300
                  successThreshold: 1
                description: How the operator checks the brokers.
                properties:
                  avoidSlowMembers:
                    description: "A member that is much slower than its peers gives up its leaderships. Default: true."
                    nullable: true
                    type: boolean
                  failureThreshold:
                    default: 3
                    description: |-
                      A broker that has not responded for this many intervals is removed from the client Service until it responds
                      again. Before that, conditions use its last response if its pod is Ready.
                    format: int32
                    maximum: 60.0
                    minimum: 1.0
                    type: integer
                  intervalSeconds:
                    default: 5
                    description: Seconds between two checks of each broker while all is well.
                    format: int32
                    maximum: 300.0
                    minimum: 1.0
                    type: integer
                  recoverAfterSeconds:
                    default: 600
                    description: |-
                      Seconds without quorum after which the operator recovers the cluster by force, without a person, from the disks
                      that are left. All other members must run on blank disks, so that their old disks cannot return. And every queue
                      that may lose messages must have a policy with `ha-promote-on-failure: always`. If metadata may be lost, every
                      queue must have such a policy.
                    format: int32
                    maximum: 86400.0
                    minimum: 60.0
                    type: integer
                  replaceAfterSeconds:
                    default: 300
                    description: |-
                      A member whose node has been unreachable for this many seconds counts as lost: the condition Degraded and an
                      Event say so, and how to start its pod elsewhere. Unless `replaceMembers` is set, nothing is deleted.
                    format: int32
                    maximum: 86400.0
                    minimum: 60.0
                    type: integer
                  replaceMembers:
                    description: |-
                      Replace members that cannot return: their volume is lost, or each node that it could be attached to is tainted
                      `node.kubernetes.io/out-of-service`, or has been unreachable or gone for `replaceAfterSeconds`. A volume of a
                      single host is given up as soon as that node is deleted. They are replaced one at a time, while the other
                      members are up and have quorum. The new member joins first. The cluster rejects the old one's disk from then on.
                    type: boolean
                  successThreshold:
                    default: 1
                    description: >-
                      Consecutive responses after which a removed broker returns to the client
                      Service.
                    format: int32
                    maximum: 60.0
                    minimum: 1.0
                    type: integer
                type: object
              hibernate:
                description: While true, no broker runs. Volumes and their messages are kept.
                type: boolean
              image:
                description: |-
                  Full reference of the broker image. Default: a new cluster gets the operator's default image, and later keeps
                  the last image with which all members were Ready. So removing this field undoes a failed change, and changes
                  nothing else.
                maxLength: 500
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    must be an image reference without a scheme, such as
                    registry.example/holdfast/broker:1.2.3
                  rule: >-
                    self.matches('^(([^/
                    ]+/)?[a-z0-9][-a-z0-9._/]*(:[A-Za-z0-9_][-A-Za-z0-9_.]*)?(@[a-z0-9]+:[0-9a-f]{32,})?)$')
              imagePullPolicy:
                description: When the image is pulled.
                enum:
                - Always
                - IfNotPresent
                - Never
                - null
                nullable: true
                type: string
              imagePullSecrets:
                description: Secrets for pulling the image.
                items:
                  description: >-
                    LocalObjectReference contains enough information to let you locate the
                    referenced object inside the same namespace.
                  properties:
                    name:
                      description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 10
                type: array
              inheritedMetadata:
                description: >-
                  Labels and annotations for all objects of the cluster, with its pods and volume
                  claims.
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
                    - message: >-
                        write each key as team or example.com/team, with at most 63 letters, digits,
                        '-', '_' and '.' after the slash
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                        rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                    description: |-
                      The operator's own labels, and those of `pod` and `listeners.service`, take precedence. Keys that begin with
                      `holdfast.dev/` are rejected.
                    maxProperties: 50
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        write each key as team or example.com/team, with at most 63 letters, digits,
                        '-', '_' and '.' after the slash
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                      rule: self.all(key, !key.startsWith('holdfast.dev/'))
                type: object
              kafkaTopics:
                description: Defaults for new Kafka topics.
                nullable: true
                properties:
                  autoCreate:
                    description: "Whether clients create a missing topic by using it. Default: true."
                    nullable: true
                    type: boolean
                  maxMessageBytes:
                    description: "The largest batch. Default: 1048588."
                    format: int32
                    maximum: 16777216.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  partitions:
                    description: "Default: 1."
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  retentionBytes:
                    description: "For each partition. Default: -1, unlimited."
                    format: int64
                    maximum: 9007199254740991.0
                    minimum: -1.0
                    nullable: true
                    type: integer
                  retentionMs:
                    description: "-1 is unlimited. Default: 7 days."
                    format: int64
                    maximum: 9007199254740991.0
                    minimum: -1.0
                    nullable: true
                    type: integer
                type: object
              limits:
                description: Limits of each broker.
                nullable: true
                properties:
                  connections:
                    description: "Client connections of each member. More are rejected. Default: 30000."
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  copyMibPerSecond:
                    description: "Maximum MiB/s that a member sends to replicas that are catching up. Default: 100."
                    format: int32
                    maximum: 1048576.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  diskFreeLimit:
                    description: |-
                      Publishers are blocked while less than this quantity, such as `2Gi`, is free on a member's volume. It must be
                      below `storage.size`. Default: four journal segments.
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: diskFreeLimit must be a quantity such as 2Gi or 500Mi
                      rule: self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')
                  journalSegmentMib:
                    description: "Size of a journal segment in MiB. Default: 64."
                    format: int32
                    maximum: 1024.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  memoryHighWatermark:
                    description: |-
                      Publishers are blocked while a broker uses more memory than this quantity, such as `3Gi`. It must be below
                      `resources.limits.memory`. Default: 0.6 of that limit, or of the node's memory.
                    maxLength: 20
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        memoryHighWatermark must be a quantity such as 3Gi or 500Mi, not a share of the
                        memory
                      rule: self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')
                    - message: must be at least 16Mi, or nobody could ever publish
                      rule: "!quantity(self).isLessThan(quantity('16Mi'))"
                  queues:
                    description: "Durable queues in the whole cluster. Clients cannot declare more. Default: what the members' memory allows."
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  scrubIntervalSeconds:
                    description: "Seconds after which a member reads its sealed segments again, to find damage. Default: 86400, a day."
                    format: int32
                    maximum: 31536000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  workers:
                    description: "Threads that share a member's replicas. Default: one for every two cores, at most 4."
                    format: int32
                    maximum: 64.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              listeners:
                default:
                  amqp:
                    enabled: true
                  amqps:
                    enabled: true
                  service:
                    type: ClusterIP
                description: How clients reach the brokers.
                properties:
                  additionalServices:
                    description: >-
                      Further Services, each with only some listeners, such as a load balancer for
                      those with TLS.
                    items:
                      description: A Service with some of the listeners.
                      properties:
                        annotations:
                          additionalProperties:
                            maxLength: 4096
                            type: string
                          description: As in `service`.
                          maxProperties: 50
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              write each key as team or example.com/team, with at most 63 letters, digits,
                              '-', '_' and '.' after the slash
                            rule: >-
                              self.all(key,
                              key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                        externalTrafficPolicy:
                          description: As in `service`.
                          enum:
                          - Cluster
                          - Local
                          - null
                          nullable: true
                          type: string
                        hostnames:
                          description: >-
                            Its external names and IP addresses, for the certificate. Its names in
                            Kubernetes are always there.
                          items:
                            maxLength: 253
                            minLength: 1
                            type: string
                          maxItems: 20
                          type: array
                          x-kubernetes-validations:
                          - message: write each as an IP address or a host name in ASCII, without a scheme or a port
                            rule: self.all(name, isIP(name) || name.matches('^([*][.])?[-a-zA-Z0-9._]+$'))
                        labels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                              rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                          description: As in `service`.
                          maxProperties: 50
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              write each key as team or example.com/team, with at most 63 letters, digits,
                              '-', '_' and '.' after the slash
                            rule: >-
                              self.all(key,
                              key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                        listeners:
                          description: The listeners that it has ports for, such as `mqtts`. They must be enabled.
                          items:
                            enum:
                            - amqp
                            - amqps
                            - kafka
                            - kafkaTLS
                            - stomp
                            - stomps
                            - webStomp
                            - webStompTLS
                            - mqtt
                            - mqtts
                            - webMqtt
                            - webMqttTLS
                            - openwire
                            - openwireTLS
                            - management
                            - managementTLS
                            type: string
                          maxItems: 16
                          minItems: 1
                          type: array
                        loadBalancerClass:
                          description: As in `service`.
                          maxLength: 317
                          minLength: 1
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: must have the form of a label key, such as example.com/name
                            rule: >-
                              self.matches('^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$')
                        loadBalancerSourceRanges:
                          description: As in `service`.
                          items:
                            maxLength: 49
                            minLength: 1
                            type: string
                          maxItems: 100
                          type: array
                          x-kubernetes-validations:
                          - message: write each network as 203.0.113.0/24, and a single address as 203.0.113.7/32
                            rule: self.all(network, isCIDR(network))
                        name:
                          description: The Service is named `<cluster>-<name>`.
                          maxLength: 22
                          minLength: 1
                          pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        nodePorts:
                          additionalProperties:
                            maximum: 65535.0
                            minimum: 1.0
                            type: integer
                          description: By listener, as in `service`.
                          maxProperties: 16
                          type: object
                        trafficDistribution:
                          description: As in `service`.
                          enum:
                          - PreferClose
                          - PreferSameZone
                          - PreferSameNode
                          - null
                          nullable: true
                          type: string
                        type:
                          default: ClusterIP
                          description: The type of a Service.
                          enum:
                          - ClusterIP
                          - NodePort
                          - LoadBalancer
                          type: string
                      required:
                      - listeners
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "the Services <cluster>-nodes and <cluster>-management are the operator's: choose another name"
                        rule: "!(self.name in ['nodes', 'management'])"
                      - message: "a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove nodePorts and externalTrafficPolicy"
                        rule: >-
                          self.type != 'ClusterIP' || !(has(self.externalTrafficPolicy) ||
                          (has(self.nodePorts) && size(self.nodePorts) > 0))
                      - message: "only a load balancer has a class and source ranges: set type to LoadBalancer, or remove them"
                        rule: >-
                          self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) ||
                          (has(self.loadBalancerSourceRanges) && size(self.loadBalancerSourceRanges) > 0))
                      - message: "nodePorts names a listener that this Service does not have: add it to listeners, or remove its node port"
                        rule: "!has(self.nodePorts) || self.nodePorts.all(key, key in self.listeners)"
                      - message: "labels and annotations that begin with holdfast.dev/ are the operator's: use another prefix"
                        rule: >-
                          (!has(self.labels) || self.labels.all(key, !key.startsWith('holdfast.dev/')))
                          && (!has(self.annotations) || self.annotations.all(key,
                          !key.startsWith('holdfast.dev/')))
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  advertisedAddress:
                    description: |-
                      The address that external clients use. It goes into the connection Secret and the certificate. Default: the
                      Service's name.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        must be a host name in ASCII or an IP address, without scheme, brackets or
                        port; a Kafka listener has advertisedPort
                      rule: isIP(self) || self.matches('^[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?$')
                  amqp:
                    default:
                      enabled: true
                    description: AMQP without TLS, port 5672.
                    properties:
                      enabled:
                        default: true
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  amqps:
                    default:
                      enabled: true
                    description: AMQP over TLS, port 5671.
                    properties:
                      enabled:
                        default: true
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  certificateLogin:
                    description: |-
                      Client certificate authentication. Default: only users without a password can, and only if the Secret of
                      `clientTLS` has a `ca.crt`.
                    nullable: true
                    properties:
                      mode:
                        description: |-
                          `Optional`: clients may present a certificate. `Required`: clients without one cannot connect to port 5671.
                          `Off` (write it in quotes in YAML): no client is asked for one.
                        enum:
                        - "Off"
                        - Optional
                        - Required
                        type: string
                      secretName:
                        description: >-
                          A Secret whose `ca.crt` has the CAs that sign the clients' certificates.
                          Changes apply without a restart.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                      usernameFrom:
                        description: "What names the user. `DNS`, `Email` and `URI` are subject alternative names. Default: `CommonName`."
                        enum:
                        - CommonName
                        - DistinguishedName
                        - DNS
                        - Email
                        - URI
                        - null
                        nullable: true
                        type: string
                    required:
                    - mode
                    type: object
                    x-kubernetes-validations:
                    - message: "certificateLogin needs secretName: a Secret whose ca.crt has the CAs of the clients' certificates"
                      rule: self.mode == 'Off' || has(self.secretName)
                  clientTLS:
                    description: >-
                      A certificate for the TLS listeners, instead of one from the cluster's private
                      CA.
                    nullable: true
                    properties:
                      secretName:
                        description: |-
                          A Secret with `tls.crt` and `tls.key`, as cert-manager makes it. A renewed certificate applies without a
                          restart. Its `ca.crt`, if it has one, is added to that of the connection Secret.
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
                  extraSans:
                    description: More names and IP addresses for the brokers' certificate.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          must be an IP address or a host name in ASCII, such as mq.example.com or
                          *.example.com
                        rule: isIP(self) || self.matches('^([*][.])?[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?$')
                    maxItems: 20
                    type: array
                  kafka:
                    description: "Kafka's protocol without TLS, port 9092. Default: off."
                    nullable: true
                    properties:
                      advertisedAddress:
                        description: |-
                          The address to which clients are sent after they have bootstrapped, such as that of a load balancer. Default:
                          `listeners.advertisedAddress`, or else the Service's name.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            must be a host name in ASCII or an IP address, without scheme, brackets or
                            port; a Kafka listener has advertisedPort
                          rule: isIP(self) || self.matches('^[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?$')
                      advertisedPort:
                        description: "The port at that address, such as a node port. Default: the listener's port."
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  kafkaTLS:
                    description: "Kafka's protocol over TLS, port 9093. Default: off."
                    nullable: true
                    properties:
                      advertisedAddress:
                        description: |-
                          The address to which clients are sent after they have bootstrapped, such as that of a load balancer. Default:
                          `listeners.advertisedAddress`, or else the Service's name.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            must be a host name in ASCII or an IP address, without scheme, brackets or
                            port; a Kafka listener has advertisedPort
                          rule: isIP(self) || self.matches('^[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?$')
                      advertisedPort:
                        description: "The port at that address, such as a node port. Default: the listener's port."
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  management:
                    description: |-
                      RabbitMQ's management API and the console, port 15672, and 15671 with TLS. A running member begins to serve them
                      at its next restart.
                    properties:
                      enabled:
                        default: true
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  mqtt:
                    description: "MQTT without TLS, port 1883. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        description: Requires the user's name, or a name in the client's certificate, as client ID.
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: Certificate needs a listener with TLS
                          rule: self == 'User'
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                      keepOfflineQos0:
                        description: "Whether a persistent session collects QoS 0 messages while its client is offline. Default: true."
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        description: "How many bytes of QoS 1 and 2 may wait for a clean session before its client is disconnected. Default: 64 MiB."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        description: "How many bytes a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        description: "How many messages a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        description: "How long a session lasts at most without its client. Default: a day."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  mqtts:
                    description: "MQTT over TLS, port 8883. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        description: Requires the user's name, or a name in the client's certificate, as client ID.
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                      keepOfflineQos0:
                        description: "Whether a persistent session collects QoS 0 messages while its client is offline. Default: true."
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        description: "How many bytes of QoS 1 and 2 may wait for a clean session before its client is disconnected. Default: 64 MiB."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        description: "How many bytes a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        description: "How many messages a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        description: "How long a session lasts at most without its client. Default: a day."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  openwire:
                    description: "ActiveMQ's protocol OpenWire without TLS, port 61616. Default: off."
                    nullable: true
                    properties:
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  openwireTLS:
                    description: "OpenWire over TLS, port 61617. Default: off."
                    nullable: true
                    properties:
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  proxyProtocol:
                    description: "The PROXY protocol, on all listeners except those of the management API. Default: off."
                    nullable: true
                    properties:
                      from:
                        description: >-
                          Networks, such as `10.0.8.0/24`. Connections from them must send the header,
                          and no others may.
                        items:
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: must be a network, such as 10.0.8.0/24 or 10.0.8.1/32
                            rule: isCIDR(self)
                        maxItems: 64
                        minItems: 1
                        type: array
                    required:
                    - from
                    type: object
                  service:
                    default:
                      type: ClusterIP
                    description: The Service that clients connect to.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations for the Service, such as those for a cloud's load balancer.
                        maxProperties: 50
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            write each key as team or example.com/team, with at most 63 letters, digits,
                            '-', '_' and '.' after the slash
                          rule: >-
                            self.all(key,
                            key.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                      exposeManagement:
                        description: |-
                          If false, the console and the management API are not in this Service, but in the Service `<cluster>-management`,
                          which is a `ClusterIP`. Default: true.
                        nullable: true
                        type: boolean
                      externalTrafficPolicy:
                        description: |-
                          With `Local`, traffic from outside reaches only a member on the node at which it arrives, and brokers see the
                          clients' addresses. For the types `NodePort` and `LoadBalancer`. Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        - null
                        nullable: true
                        type: string
                      labels:
                        additionalProperties:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                            rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                        description: |-
                          Labels for the Service. The operator's own take precedence, and keys that begin with `holdfast.dev/` are
                          rejected.
                        maxProperties: 50
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            write each key as team or example.com/team, with at most 63 letters, digits,
                            '-', '_' and '.' after the slash
                          rule: >-
                            self.all(key,
                            key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                        - message: "keys that begin with holdfast.dev/ are the operator's: use another prefix"
                          rule: self.all(key, !key.startsWith('holdfast.dev/'))
                      loadBalancerClass:
                        description: |-
                          The implementation of the load balancer. Kubernetes does not allow changing it: after a change, delete the
                          Service, and the operator creates it again.
                        maxLength: 317
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: must have the form of a label key, such as example.com/name
                          rule: >-
                            self.matches('^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$')
                      loadBalancerSourceRanges:
                        description: "The networks whose clients the load balancer lets in, such as `203.0.113.0/24`. Default: all."
                        items:
                          maxLength: 49
                          minLength: 1
                          type: string
                        maxItems: 100
                        type: array
                        x-kubernetes-validations:
                        - message: "loadBalancerSourceRanges lists networks: write each as 203.0.113.0/24, and a single address as 203.0.113.7/32"
                          rule: self.all(network, isCIDR(network))
                      nodePorts:
                        description: >-
                          The ports on the nodes, for the types `NodePort` and `LoadBalancer`. Kubernetes
                          chooses those that are not given.
                        nullable: true
                        properties:
                          amqp:
                            description: For port 5672.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          amqps:
                            description: For port 5671.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          kafka:
                            description: For port 9092.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          kafkaTLS:
                            description: For port 9093.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          management:
                            description: For port 15672.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          managementTLS:
                            description: For port 15671.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          mqtt:
                            description: For port 1883.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          mqtts:
                            description: For port 8883.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          openwire:
                            description: For port 61616.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          openwireTLS:
                            description: For port 61617.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          stomp:
                            description: For port 61613.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          stomps:
                            description: For port 61614.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webMqtt:
                            description: For port 15675.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webMqttTLS:
                            description: For port 15676.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webStomp:
                            description: For port 15674.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          webStompTLS:
                            description: For port 15673.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                        type: object
                      trafficDistribution:
                        description: |-
                          With `PreferClose`, clients reach a member in their own zone if one is ready. It also applies to the Service
                          `<cluster>-management`.
                        enum:
                        - PreferClose
                        - PreferSameZone
                        - PreferSameNode
                        - null
                        nullable: true
                        type: string
                      type:
                        default: ClusterIP
                        description: The type of a Service.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: "a ClusterIP has no node ports: set type to NodePort or LoadBalancer, or remove nodePorts"
                      rule: >-
                        self.type != 'ClusterIP' || !has(self.nodePorts) || !(has(self.nodePorts.amqp)
                        || has(self.nodePorts.amqps) || has(self.nodePorts.kafka) ||
                        has(self.nodePorts.kafkaTLS) || has(self.nodePorts.stomp) || has(self.nodePorts.stomps) ||
                        has(self.nodePorts.webStomp) || has(self.nodePorts.webStompTLS) || has(self.nodePorts.mqtt)
                        || has(self.nodePorts.mqtts) || has(self.nodePorts.webMqtt) ||
                        has(self.nodePorts.webMqttTLS) || has(self.nodePorts.openwire) || has(self.nodePorts.openwireTLS)
                        || has(self.nodePorts.management) || has(self.nodePorts.managementTLS))
                    - message: "a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove externalTrafficPolicy"
                      rule: self.type != 'ClusterIP' || !has(self.externalTrafficPolicy)
                    - message: "only a load balancer has source ranges: set type to LoadBalancer, or remove loadBalancerSourceRanges"
                      rule: >-
                        self.type == 'LoadBalancer' || !has(self.loadBalancerSourceRanges) ||
                        size(self.loadBalancerSourceRanges) == 0
                    - message: "only a load balancer has a class: set type to LoadBalancer, or remove loadBalancerClass"
                      rule: self.type == 'LoadBalancer' || !has(self.loadBalancerClass)
                    - message: "exposeManagement is false, so the Service has no management ports: remove them from nodePorts"
                      rule: "!has(self.exposeManagement) || self.exposeManagement || !has(self.nodePorts) || !(has(self.nodePorts.management) || has(self.nodePorts.managementTLS))"
                  stomp:
                    description: "STOMP without TLS, port 61613. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  stomps:
                    description: "STOMP over TLS, port 61614. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  webMqtt:
                    description: "MQTT over WebSocket, port 15675. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        description: Requires the user's name, or a name in the client's certificate, as client ID.
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: Certificate needs a listener with TLS
                          rule: self == 'User'
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                      keepOfflineQos0:
                        description: "Whether a persistent session collects QoS 0 messages while its client is offline. Default: true."
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        description: "How many bytes of QoS 1 and 2 may wait for a clean session before its client is disconnected. Default: 64 MiB."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        description: "How many bytes a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        description: "How many messages a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        description: "How long a session lasts at most without its client. Default: a day."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  webMqttTLS:
                    description: "MQTT over WebSocket and TLS, port 15676. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      clientIdMustMatch:
                        description: Requires the user's name, or a name in the client's certificate, as client ID.
                        enum:
                        - User
                        - Certificate
                        - null
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                      keepOfflineQos0:
                        description: "Whether a persistent session collects QoS 0 messages while its client is offline. Default: true."
                        nullable: true
                        type: boolean
                      maxCleanSessionBytes:
                        description: "How many bytes of QoS 1 and 2 may wait for a clean session before its client is disconnected. Default: 64 MiB."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1048576.0
                        nullable: true
                        type: integer
                      maxOfflineBytes:
                        description: "How many bytes a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        description: "How many messages a persistent session keeps while its client is offline. The oldest are dropped. Default: all."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionExpirySeconds:
                        description: "How long a session lasts at most without its client. Default: a day."
                        format: int32
                        maximum: 2147483647.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  webStomp:
                    description: "STOMP over WebSocket, port 15674. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                  webStompTLS:
                    description: "STOMP over WebSocket and TLS, port 15673. Default: off."
                    nullable: true
                    properties:
                      allowedOrigins:
                        description: "For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password."
                        items:
                          maxLength: 300
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      anonymousUser:
                        description: "Clients without credentials get this user's permissions. Default: they are rejected."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      defaultVhost:
                        description: "The virtual host of clients that name none. Default: `/`."
                        maxLength: 255
                        minLength: 1
                        nullable: true
                        type: string
                      enabled:
                        default: false
                        description: Whether the listener is open.
                        type: boolean
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "no client could connect: leave at least one of listeners.amqp and listeners.amqps enabled"
                  rule: self.amqp.enabled || self.amqps.enabled
                - message: "service.nodePorts names a listener that is not enabled: enable the listener, or remove its node port"
                  rule: "!has(self.service.nodePorts) || ((self.amqp.enabled || !has(self.service.nodePorts.amqp)) && (self.amqps.enabled || !has(self.service.nodePorts.amqps)) && (!has(self.service.nodePorts.kafka) || (has(self.kafka) && self.kafka.enabled)) && (!has(self.service.nodePorts.kafkaTLS) || (has(self.kafkaTLS) && self.kafkaTLS.enabled)) && (!has(self.service.nodePorts.stomp) || (has(self.stomp) && self.stomp.enabled)) && (!has(self.service.nodePorts.stomps) || (has(self.stomps) && self.stomps.enabled)) && (!has(self.service.nodePorts.webStomp) || (has(self.webStomp) && self.webStomp.enabled)) && (!has(self.service.nodePorts.webStompTLS) || (has(self.webStompTLS) && self.webStompTLS.enabled)) && (!has(self.service.nodePorts.mqtt) || (has(self.mqtt) && self.mqtt.enabled)) && (!has(self.service.nodePorts.mqtts) || (has(self.mqtts) && self.mqtts.enabled)) && (!has(self.service.nodePorts.webMqtt) || (has(self.webMqtt) && self.webMqtt.enabled)) && (!has(self.service.nodePorts.webMqttTLS) || (has(self.webMqttTLS) && self.webMqttTLS.enabled)) && (!has(self.service.nodePorts.openwire) || (has(self.openwire) && self.openwire.enabled)) && (!has(self.service.nodePorts.openwireTLS) || (has(self.openwireTLS) && self.openwireTLS.enabled)) && (!has(self.management) || self.management.enabled || !(has(self.service.nodePorts.management) || has(self.service.nodePorts.managementTLS))))"
                - message: "additionalServices names a listener that is not enabled: enable it, or remove it from the Service"
                  rule: "!has(self.additionalServices) || self.additionalServices.all(it, it.listeners.all(key, key == 'amqp' && has(self.amqp) && self.amqp.enabled || key == 'amqps' && has(self.amqps) && self.amqps.enabled || key == 'kafka' && has(self.kafka) && self.kafka.enabled || key == 'kafkaTLS' && has(self.kafkaTLS) && self.kafkaTLS.enabled || key == 'stomp' && has(self.stomp) && self.stomp.enabled || key == 'stomps' && has(self.stomps) && self.stomps.enabled || key == 'webStomp' && has(self.webStomp) && self.webStomp.enabled || key == 'webStompTLS' && has(self.webStompTLS) && self.webStompTLS.enabled || key == 'mqtt' && has(self.mqtt) && self.mqtt.enabled || key == 'mqtts' && has(self.mqtts) && self.mqtts.enabled || key == 'webMqtt' && has(self.webMqtt) && self.webMqtt.enabled || key == 'webMqttTLS' && has(self.webMqttTLS) && self.webMqttTLS.enabled || key == 'openwire' && has(self.openwire) && self.openwire.enabled || key == 'openwireTLS' && has(self.openwireTLS) && self.openwireTLS.enabled || key == 'management' && (!has(self.management) || self.management.enabled) || key == 'managementTLS' && (!has(self.management) || self.management.enabled)))"
                - message: "'clientIdMustMatch: Certificate' needs certificateLogin"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.?certificateLogin.mode.orValue('Off') != 'Off' ||
                    (!(self.?mqtts.enabled.orValue(false) && self.?mqtts.clientIdMustMatch.orValue('')
                    == 'Certificate') && !(self.?webMqttTLS.enabled.orValue(false) &&
                    self.?webMqttTLS.clientIdMustMatch.orValue('') == 'Certificate')))
                - message: "'clientIdMustMatch: Certificate' needs certificateLogin"
                  rule: >-
                    (self.?certificateLogin.mode.orValue('Off') != 'Off' ||
                    (!(self.?mqtts.enabled.orValue(false) && self.?mqtts.clientIdMustMatch.orValue('') == 'Certificate') &&
                    !(self.?webMqttTLS.enabled.orValue(false) &&
                    self.?webMqttTLS.clientIdMustMatch.orValue('') == 'Certificate'))) || !(oldSelf.?certificateLogin.mode.orValue('Off')
                    != 'Off' || (!(oldSelf.?mqtts.enabled.orValue(false) &&
                    oldSelf.?mqtts.clientIdMustMatch.orValue('') == 'Certificate') &&
                    !(oldSelf.?webMqttTLS.enabled.orValue(false) && oldSelf.?webMqttTLS.clientIdMustMatch.orValue('') == 'Certificate')))
              logLevel:
                description: "The brokers' log level. Default: `info`."
                enum:
                - error
                - warning
                - info
                - debug
                - Error
                - Warning
                - Info
                - Debug
                - ERROR
                - WARNING
                - INFO
                - DEBUG
                - null
                nullable: true
                type: string
              maintenance:
                description: |-
                  Maintenance windows. Rolling restarts, changes of the storage class and moves between zones begin only in one.
                  Repairs and rollbacks do not wait. A change restarts no pod. Default: nothing waits.
                nullable: true
                properties:
                  timeZone:
                    default: Etc/UTC
                    description: The time zone of the schedules, by its IANA name.
                    maxLength: 64
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: must be an IANA time zone, such as Europe/Berlin or Etc/UTC
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (self.matches('^[A-Za-z]') && self != 'Local' &&
                        timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0)
                    - message: must be an IANA time zone, such as Europe/Berlin or Etc/UTC
                      rule: >-
                        (self.matches('^[A-Za-z]') && self != 'Local' &&
                        timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0) || self == oldSelf
                  windows:
                    description: The windows. Work that has begun in one is finished, even after its end.
                    items:
                      description: A recurring time for maintenance.
                      properties:
                        duration:
                          description: How long it stays open, in hours and minutes, such as `4h`, `90m` or `1h30m`.
                          maxLength: 8
                          pattern: ^([1-9][0-9]{0,2}h([0-9]{1,2}m)?|[1-9][0-9]{0,3}m)$
                          type: string
                        schedule:
                          description: "When it opens: minute, hour, day of month, month, day of week, as in cron(5), such as `0 2 * * SUN`."
                          maxLength: 100
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              must be minute (0-59), hour (0-23), day of month (1-31), month (1-12) and day
                              of week (0-7), such as '0 3 * * SUN'
                            rule: >-
                              self.matches('^(@(yearly|annually|monthly|weekly|daily|hourly)|(?i)([*?]|[0-5]?[0-9])(/0?[1-9][0-9]*)?([-,]([*?]|[0-5]?[0-9])(/0?[1-9][0-9]*)?)* ([*?]|[01]?[0-9]|2[0-3])(/0?[1-9][0-9]*)?([-,]([*?]|[01]?[0-9]|2[0-3])(/0?[1-9][0-9]*)?)* ([*?]|(0?[1-9]|[12][0-9]|3[01]|L)W?)(/0?[1-9][0-9]*)?([-,]([*?]|(0?[1-9]|[12][0-9]|3[01]|L)W?)(/0?[1-9][0-9]*)?)* ([*?]|0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/0?[1-9][0-9]*)?([-,]([*?]|0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/0?[1-9][0-9]*)?)* ([*?]|[+]?(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(#[1-5L]|L)?)(/0?[1-9][0-9]*)?([-,]([*?]|[+]?(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(#[1-5L]|L)?)(/0?[1-9][0-9]*)?)*)$')
                          - message: "names a day that never comes: write L for the last day of the month"
                            rule: "!self.matches('(?i) (3[01] (0?2|feb)|31 (0?[469]|11|apr|jun|sep|nov)) [*?]$')"
                      required:
                      - duration
                      - schedule
                      type: object
                    maxItems: 20
                    minItems: 1
                    type: array
                required:
                - windows
                type: object
              members:
                default: 3
                description: |-
                  Number of brokers. Three members in three zones survive the loss of any one of them; two members survive no
                  loss. If the number is lowered, members are removed one at a time, once their replicas have moved to the others.
                  To stop the cluster and keep its data, set `hibernate`.
                format: int32
                maximum: 9.0
                type: integer
                x-kubernetes-validations:
                - message: "members must be at least 1; to stop every broker and keep the data, set hibernate: true"
                  rule: self >= 1
              paused:
                description: |-
                  While true, the operator reports, but changes nothing that belongs to this cluster. Brokers keep serving and
                  failing over.
                type: boolean
              placement:
                default:
                  topologyKey: topology.kubernetes.io/zone
                  whenUnsatisfiable: DoNotSchedule
                description: Where members run.
                properties:
                  drainZones:
                    description: |-
                      Zones to empty. Each member there is replaced by a new one in another zone, one at a time: the new one gets
                      copies of all replicas before the old one leaves. `status.drainedZones` lists those that are empty.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                  minDomains:
                    description: |-
                      While fewer zones than this have nodes, a new member waits instead of sharing a zone, so that a node autoscaler
                      adds a node in another. A change restarts no member. Ignored with `zones`, `drainZones` or `ScheduleAnyway`.
                      Default: only zones with nodes count.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  rebalanceAfterSeconds:
                    description: |-
                      Move a member to a zone that has at least two members fewer than another, once that zone has had a Ready,
                      schedulable node for this many seconds. The member is replaced, and only while the cluster is healthy. No effect
                      if the operator may not list nodes. Default: members stay where they are.
                    format: int32
                    maximum: 604800.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  topologyKey:
                    default: topology.kubernetes.io/zone
                    description: The node label whose values are the zones.
                    maxLength: 317
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: must have the form of a label key, such as example.com/name
                      rule: >-
                        self.matches('^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$')
                  whenUnsatisfiable:
                    default: DoNotSchedule
                    description: |-
                      What happens when a new member cannot be placed evenly over the zones. A member with a volume runs in its
                      volume's zone, and if no node has the label, members run anywhere. Ignored if `zones` is set.
                    enum:
                    - DoNotSchedule
                    - ScheduleAnyway
                    type: string
                  zones:
                    description: |-
                      The zones to use. Each new member is pinned to the zone with the fewest members, and among several to the first
                      one in this list. A successor goes to its predecessor's zone, unless that is drained or its nodes are out of
                      service. A member with a volume stays in its zone even if the list changes; one without is placed again after
                      `health.replaceAfterSeconds` without a node. Default: the scheduler spreads members over the existing zones.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
                        rule: self.matches('^(([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?)$')
                    maxItems: 9
                    type: array
                    x-kubernetes-validations:
                    - message: "zones lists a zone twice: name each zone once"
                      rule: self.all(z, self.exists_one(other, other == z))
                type: object
                x-kubernetes-validations:
                - message: "drainZones lists every zone of zones: add another zone there, or drain fewer"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.zones) || !has(self.drainZones) ||
                    size(self.zones) == 0 || self.zones.exists(zone, !(zone in self.drainZones)))
                - message: "drainZones lists every zone of zones: add another zone there, or drain fewer"
                  rule: >-
                    (!has(self.zones) || !has(self.drainZones) || size(self.zones) == 0 ||
                    self.zones.exists(zone, !(zone in self.drainZones))) || !(!has(oldSelf.zones) ||
                    !has(oldSelf.drainZones) || size(oldSelf.zones) == 0 || oldSelf.zones.exists(zone, !(zone
                    in oldSelf.drainZones)))
              pod:
                description: |-
                  A partial pod template (`metadata` and `spec`), merged over the operator's: objects by key, lists whose items
                  have a `name` by that name, other lists as a whole. `{$patch: delete}` removes a field. The broker's
                  container is named `broker`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podIDs:
                description: |-
                  Who sets the user and group of the pods. `Image`: the image sets the user, and files on the volumes belong to
                  group 65532. `Platform`: pods set neither, so the platform assigns both, as OpenShift's restricted policies
                  require. Default: `Platform` for a new cluster on OpenShift, otherwise `Image`.
                enum:
                - Image
                - Platform
                - null
                nullable: true
                type: string
              rabbitmqCompatibility:
                description: |-
                  The RabbitMQ version that the cluster imitates: `"3.13"` or `"4.3"`, in quotes. It decides the reported version,
                  delivery counts, retries and consumer timeouts. Default: none, or in a restored cluster that of its source.
                enum:
                - "3.13"
                - "4.3"
                - null
                nullable: true
                type: string
              replication:
                description: Replicas of each queue, for queues without a policy.
                nullable: true
                properties:
                  compression:
                    description: "Compresses messages between members, which saves cross-zone traffic and costs CPU. Default: `none`."
                    enum:
                    - none
                    - zstd
                    - null
                    nullable: true
                    type: string
                  factor:
                    description: |-
                      Replicas of each queue: 1, 3, 5 or 7. A greater number counts as 7. With fewer members than that, queues get the
                      greatest odd number that the members allow, until there are enough again. Default: 1 for one or two members,
                      else 3. The default grows with the cluster, but never decreases automatically. Replicas are copied or removed
                      when the number changes.
                    format: int32
                    maximum: 9.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: "factor must be odd (1, 3, 5 or 7): an even number of replicas outlives no more losses than one less"
                      rule: self >= 1 && self % 2 == 1
                  minInSyncReplicas:
                    description: |-
                      Replicas that must have a message on disk before it is confirmed, for queues without a policy. Default: a
                      majority; while there is none, publishes wait. If this number is 2 or more, publishes are rejected instead while
                      fewer replicas respond: with basic.nack, or without confirms by closing the channel. A majority is always
                      required, even if the number is lower. If the number equals that of all replicas, publishes are rejected while a
                      member restarts. No pod is removed while a queue would be left with fewer replicas than this. The number can be
                      changed at any time.
                    format: int32
                    maximum: 7.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: minInSyncReplicas must be at least 1; leave it out for a majority
                      rule: self >= 1
                type: object
                x-kubernetes-validations:
                - message: "minInSyncReplicas is above factor, so nothing could ever be confirmed: lower it to factor or less"
                  rule: "!has(self.minInSyncReplicas) || !has(self.factor) || self.minInSyncReplicas <= self.factor"
              resources:
                default: {}
                description: |-
                  CPU and memory of each broker. A change resizes the pods in place where Kubernetes can, and restarts them
                  otherwise.
                properties:
                  limits:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: "The most that each broker may use, such as `memory: 1Gi`."
                    maxProperties: 20
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        a container has cpu, memory, ephemeral-storage, huge pages and extended
                        resources; the volume has storage.size
                      rule: >-
                        self.all(name,
                        name.matches('^(cpu|memory|ephemeral-storage|hugepages-.+|.+/.+)$'))
                  requests:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: "The resources that each broker requests, such as `cpu: 500m`."
                    maxProperties: 20
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        a container has cpu, memory, ephemeral-storage, huge pages and extended
                        resources; the volume has storage.size
                      rule: >-
                        self.all(name,
                        name.matches('^(cpu|memory|ephemeral-storage|hugepages-.+|.+/.+)$'))
                type: object
                x-kubernetes-validations:
                - message: requests.cpu must not be above limits.cpu
                  optionalOldSelf: true
                  rule: "oldSelf.hasValue() || (!self.?requests.?cpu.hasValue() || !self.?limits.?cpu.hasValue() || (type(self.requests['cpu']) == int ? double(self.requests['cpu']) : quantity(self.requests['cpu']).asApproximateFloat()) <= (type(self.limits['cpu']) == int ? double(self.limits['cpu']) : quantity(self.limits['cpu']).asApproximateFloat()) * 1.000001)"
                - message: requests.cpu must not be above limits.cpu
                  rule: "(!self.?requests.?cpu.hasValue() || !self.?limits.?cpu.hasValue() || (type(self.requests['cpu']) == int ? double(self.requests['cpu']) : quantity(self.requests['cpu']).asApproximateFloat()) <= (type(self.limits['cpu']) == int ? double(self.limits['cpu']) : quantity(self.limits['cpu']).asApproximateFloat()) * 1.000001) || !(!oldSelf.?requests.?cpu.hasValue() || !oldSelf.?limits.?cpu.hasValue() || (type(oldSelf.requests['cpu']) == int ? double(oldSelf.requests['cpu']) : quantity(oldSelf.requests['cpu']).asApproximateFloat()) <= (type(oldSelf.limits['cpu']) == int ? double(oldSelf.limits['cpu']) : quantity(oldSelf.limits['cpu']).asApproximateFloat()) * 1.000001)"
                - message: requests.memory must not be above limits.memory
                  optionalOldSelf: true
                  rule: "oldSelf.hasValue() || (!self.?requests.?memory.hasValue() || !self.?limits.?memory.hasValue() || (type(self.requests['memory']) == int ? double(self.requests['memory']) : quantity(self.requests['memory']).asApproximateFloat()) <= (type(self.limits['memory']) == int ? double(self.limits['memory']) : quantity(self.limits['memory']).asApproximateFloat()) * 1.000001)"
                - message: requests.memory must not be above limits.memory
                  rule: "(!self.?requests.?memory.hasValue() || !self.?limits.?memory.hasValue() || (type(self.requests['memory']) == int ? double(self.requests['memory']) : quantity(self.requests['memory']).asApproximateFloat()) <= (type(self.limits['memory']) == int ? double(self.limits['memory']) : quantity(self.limits['memory']).asApproximateFloat()) * 1.000001) || !(!oldSelf.?requests.?memory.hasValue() || !oldSelf.?limits.?memory.hasValue() || (type(oldSelf.requests['memory']) == int ? double(oldSelf.requests['memory']) : quantity(oldSelf.requests['memory']).asApproximateFloat()) <= (type(oldSelf.limits['memory']) == int ? double(oldSelf.limits['memory']) : quantity(oldSelf.limits['memory']).asApproximateFloat()) * 1.000001)"
              rollout:
                default:
                  drainSeconds: 5
                  smallQueueWaitSeconds: 60
                description: Rolling restarts after a template change, always one member at a time.
                properties:
                  canary:
                    description: |-
                      Runs a canary on each member, gates rolling updates by it, and rolls a failed update back. Off by default;
                      `canary: {}` enables it, which causes a rolling restart.
                    nullable: true
                    properties:
                      failureThreshold:
                        default: 3
                        description: Consecutive failed probes after which a member counts as failing.
                        format: int32
                        maximum: 100.0
                        minimum: 1.0
                        type: integer
                      intervalSeconds:
                        default: 5
                        description: Seconds between two probes. A change causes a rolling restart.
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        type: integer
                      progressDeadlineSeconds:
                        default: 600
                        description: |-
                          Seconds that an updated member has to start and catch up, in addition to `stableSeconds`. If it has not passed
                          by then, the update is rolled back.
                        format: int32
                        maximum: 86400.0
                        minimum: 30.0
                        type: integer
                      stableSeconds:
                        default: 60
                        description: >-
                          Seconds for which an updated member must pass every probe, without restarting,
                          before the next one is updated.
                        format: int32
                        maximum: 86400.0
                        minimum: 1.0
                        type: integer
                      timeoutSeconds:
                        default: 5
                        description: Seconds after which a probe fails. A change causes a rolling restart.
                        format: int32
                        maximum: 60.0
                        minimum: 1.0
                        type: integer
                    type: object
                  drainSeconds:
                    default: 5
                    description: Seconds for a member to transfer its leaders before its pod is removed.
                    format: int32
                    maximum: 20.0
                    minimum: 1.0
                    type: integer
                  smallQueueWaitSeconds:
                    default: 60
                    description: |-
                      Seconds for which a pod is kept because queues have too few replicas to continue without it. Then it is removed,
                      and an Event says so.
                    format: int32
                    maximum: 3600.0
                    minimum: 0.0
                    type: integer
                type: object
              shovels:
                description: |-
                  Where shovels and federation links may connect, and with which Secrets. The links themselves are defined as in
                  RabbitMQ, for example in `definitions`.
                nullable: true
                properties:
                  allow:
                    description: |-
                      The other brokers that policymakers may name, such as `*.mq.example.com:5671`, `10.8.0.0/16:5672-5675` or
                      `[fd00::/8]:*`. Without ports: 5671 and 5672. Administrators need an entry only for loopback, link-local and
                      metadata addresses, and for the numbers of the members' other ports. A change causes a rolling restart.
                    items:
                      maxLength: 270
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          must be a name, an address or a network with its ports, such as
                          *.mq.example.com:5671, 10.8.0.0/16:5672-5675 or [fd00::/8]:*
                        rule: >-
                          self.matches('^(([*]|([*][.])?[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?|[0-9]{1,3}([.][0-9]{1,3}){3}/([12]?[0-9]|3[0-2])|[[][0-9A-Fa-f:./]+[]])(:([*]|0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])(-0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?))?)$')
                    maxItems: 200
                    type: array
                  resumeAfterRestore:
                    description: |-
                      A cluster that begins with a backup has its links paused, so that it takes no messages from the original's
                      sources. If this is true, the operator resumes them. Links that were paused manually, or that a
                      MessageQueueRestore has brought, stay paused. It restarts no pod.
                    type: boolean
                  secretNames:
                    description: |-
                      Secrets whose keys administrators may name in a URI as `SECRET/KEY`, with `cacertfile`, `certfile`, `keyfile`
                      and `password_file`. A change of the list causes a rolling restart; a change of a Secret does not.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                        rule: >-
                          self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                    maxItems: 20
                    type: array
                type: object
              standby:
                description: |-
                  Makes a new cluster a standby for disaster recovery: it follows the archive of another one, and serves no
                  clients until it is promoted. Its own `archive` begins then. The field can stay in the spec afterwards.
                nullable: true
                properties:
                  allowPartial:
                    description: Accept a failover with queues behind.
                    type: boolean
                  encryption:
                    description: Required if the archive is encrypted.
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
                  offsetGap:
                    description: |-
                      How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
                      external checkpoints must then be reset. Only a failover uses it. Default: offsets jump, so that
                      none is used twice.
                    format: int64
                    maximum: 1000000000000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  promote:
                    default: Never
                    description: |-
                      Changing this on a standby that follows makes it the primary permanently. `Switchover` waits for the primary's
                      `archive.handOver`, and loses nothing. `Failover` continues from the last archived point. `ForcedFailover`
                      continues without the bucket, so the former primary may still serve. It restarts no pod.
                    enum:
                    - Never
                    - Switchover
                    - Failover
                    - ForcedFailover
                    type: string
                  store:
                    description: >-
                      The primary's `archive.store`, with the URL in its `status.archive.store`,
                      which ends in `/term-N` after a failback.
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
                required:
                - store
                type: object
              storage:
                default:
                  deletionPolicy: Retain
                  size: 10Gi
                description: The volume of each member.
                properties:
                  autoGrow:
                    description: >-
                      Expand each volume automatically before it is full. `size` is then the minimum,
                      and the operator never changes it.
                    nullable: true
                    properties:
                      limit:
                        description: No volume grows automatically beyond this size, such as 500Gi.
                        maxLength: 20
                        pattern: ^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)$
                        type: string
                      step:
                        default: 50%
                        description: |-
                          How much a volume grows each time: a quantity such as 10Gi, or a percentage of its size. The new size is
                          rounded up to whole GiB.
                        maxLength: 20
                        pattern: ^[1-9][0-9]*(%|Mi|Gi|Ti|M|G|T)$
                        type: string
                      thresholdPercent:
                        default: 80
                        description: >-
                          A volume grows when it has used this percentage of the space that it may use
                          before the disk alarm.
                        format: int32
                        maximum: 95.0
                        minimum: 10.0
                        type: integer
                    required:
                    - limit
                    type: object
                  deletionPolicy:
                    default: Retain
                    description: |-
                      What happens to the volumes when this object is deleted. With `Retain`, applying the object again restores the
                      same cluster with the same messages. The volume of a member that is removed is deleted or kept in the same way.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  size:
                    default: 10Gi
                    description: >-
                      Size of each volume. It can grow if the storage class allows it, but never
                      shrink.
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a quantity such as 10Gi or 500Mi
                      rule: self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                    - message: must be more than zero, such as 10Gi
                      rule: self.matches('[1-9]')
                  storageClassName:
                    description: |-
                      Storage class. Default: the Kubernetes cluster's default class. If it is changed, the members are replaced one
                      at a time by new ones with volumes of that class. If it is removed, existing volumes stay, and new members get
                      the default class.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'"
                      rule: >-
                        self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$')
                type: object
                x-kubernetes-validations:
                - message: "autoGrow.limit is below size: set it to size or more"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.autoGrow) ||
                    !quantity(self.autoGrow.limit).isLessThan(quantity(self.size)))
                - message: "autoGrow.limit is below size: set it to size or more"
                  rule: >-
                    (!has(self.autoGrow) ||
                    !quantity(self.autoGrow.limit).isLessThan(quantity(self.size))) || !(!has(oldSelf.autoGrow) ||
                    !quantity(oldSelf.autoGrow.limit).isLessThan(quantity(oldSelf.size)))
              topology:
                description: |-
                  Other namespaces that may manage queues, users and other topology in this cluster. Its own namespace always may.
                  A change restarts no pod.
                nullable: true
                properties:
                  argoCDGraceSeconds:
                    description: |-
                      How long a virtual host, exchange, queue, super stream, binding or policy stays after the deletion of a resource
                      that Argo CD tracks, so that a renamed resource can adopt it. It should exceed the longest sync. Default: 120.
                    format: int32
                    maximum: 3600.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  namespaces:
                    description: |-
                      The teams. A team gets no tag above `management`, no operator policy and no user but its own, and its links have
                      the limits of a policymaker.
                    items:
                      description: A namespace that may manage topology in some virtual hosts.
                      properties:
                        limits:
                          description: >-
                            The limits and quotas of each of these virtual hosts. A `Vhost` in the
                            cluster's namespace can override them.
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
                          description: The name of the namespace.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        vhosts:
                          description: >-
                            The names of the virtual hosts that the team may create, use and delete. They
                            are not patterns.
                          items:
                            maxLength: 255
                            minLength: 1
                            type: string
                          maxItems: 100
                          minItems: 1
                          type: array
                      required:
                      - name
                      - vhosts
                      type: object
                    maxItems: 500
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  prefixedUserNames:
                    description: >-
                      The names of a team's users must begin with its namespace and a dot, as
                      generated names do.
                    type: boolean
                  selectedNamespaces:
                    description: |-
                      Further teams, chosen by the labels of their namespaces, such as review environments. Needs the chart's
                      `rbac.namespaces`.
                    nullable: true
                    properties:
                      limits:
                        description: >-
                          The limits and quotas of each such virtual host. A `Vhost` in the cluster's
                          namespace can override them.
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
                      selector:
                        description: A label selector for namespaces. An empty one selects all.
                        properties:
                          matchExpressions:
                            description: >-
                              matchExpressions is a list of label selector requirements. The requirements are
                              ANDed.
                            items:
                              description: >-
                                A label selector requirement is a selector that contains values, a key, and an
                                operator that relates the key and values.
                              properties:
                                key:
                                  description: key is the label key that the selector applies to.
                                  type: string
                                operator:
                                  description: >-
                                    operator represents a key's relationship to a set of values. Valid operators
                                    are In, NotIn, Exists and DoesNotExist.
                                  type: string
                                values:
                                  description: >-
                                    values is an array of string values. If the operator is In or NotIn, the values
                                    array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                    array must be empty. This array is replaced during a strategic merge patch.
                                  items:
                                    type: string
                                  type: array
                              required:
                              - key
                              - operator
                              type: object
                            type: array
                            x-kubernetes-validations:
                            - message: each operator must be In or NotIn with values, or Exists or DoesNotExist without
                              rule: "self.all(it, size(it.?values.orValue([])) > 0 ? it.operator in ['In', 'NotIn'] : it.operator in ['Exists', 'DoesNotExist'])"
                          matchLabels:
                            additionalProperties:
                              type: string
                            description: >-
                              matchLabels is a map of {key,value} pairs. A single {key,value} in the
                              matchLabels map is equivalent to an element of matchExpressions, whose key field is
                              "key", the operator is "In", and the values array contains only "value". The
                              requirements are ANDed.
                            type: object
                        type: object
                      vhostPrefix:
                        description: |-
                          A namespace may create the virtual host with this prefix and the namespace's name. It never adopts an existing
                          one.
                        maxLength: 190
                        minLength: 1
                        type: string
                    required:
                    - selector
                    - vhostPrefix
                    type: object
                type: object
              version:
                description: >-
                  Tag of the operator's default broker image, instead of the default tag.
                  Removing it works as for `image`.
                maxLength: 128
                minLength: 1
                nullable: true
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]*$
                type: string
            type: object
            x-kubernetes-validations:
            - message: >-
                set either image (a full reference) or version (a tag of the operator's default
                image), not both
              rule: "!(has(self.image) && has(self.version))"
            - message: "set either standby or bootstrap.recovery, not both: a standby begins with its primary's archive"
              rule: "!(has(self.standby) && has(self.bootstrap) && has(self.bootstrap.recovery))"
            - message: demote needs archive, which holds the fencing record
              rule: "!has(self.demote) || has(self.archive)"
            - message: "replication.minInSyncReplicas is above the odd number of replicas that the members allow: lower it, or add members"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.?replication.?minInSyncReplicas.orValue(0) <=
                self.members - (self.members + 1) % 2 || self.members < 1)
            - message: "replication.minInSyncReplicas is above the odd number of replicas that the members allow: lower it, or add members"
              rule: >-
                (self.?replication.?minInSyncReplicas.orValue(0) <= self.members -
                (self.members + 1) % 2 || self.members < 1) ||
                !(oldSelf.?replication.?minInSyncReplicas.orValue(0) <= oldSelf.members - (oldSelf.members + 1) % 2 || oldSelf.members < 1)
            - message: >-
                limits.memoryHighWatermark must be below resources.limits.memory, or brokers
                are killed before they block publishers
              optionalOldSelf: true
              rule: "oldSelf.hasValue() || (!self.?limits.?memoryHighWatermark.hasValue() || !self.resources.?limits.?memory.hasValue() || quantity(self.limits.memoryHighWatermark).asApproximateFloat() < (type(self.resources.limits['memory']) == int ? double(self.resources.limits['memory']) : quantity(self.resources.limits['memory']).asApproximateFloat()))"
            - message: >-
                limits.memoryHighWatermark must be below resources.limits.memory, or brokers
                are killed before they block publishers
              rule: "(!self.?limits.?memoryHighWatermark.hasValue() || !self.resources.?limits.?memory.hasValue() || quantity(self.limits.memoryHighWatermark).asApproximateFloat() < (type(self.resources.limits['memory']) == int ? double(self.resources.limits['memory']) : quantity(self.resources.limits['memory']).asApproximateFloat())) || !(!oldSelf.?limits.?memoryHighWatermark.hasValue() || !oldSelf.resources.?limits.?memory.hasValue() || quantity(oldSelf.limits.memoryHighWatermark).asApproximateFloat() < (type(oldSelf.resources.limits['memory']) == int ? double(oldSelf.resources.limits['memory']) : quantity(oldSelf.resources.limits['memory']).asApproximateFloat()))"
            - message: "an empty volume would raise the disk alarm: lower limits.diskFreeLimit or limits.journalSegmentMib, or raise storage.size"
              optionalOldSelf: true
              rule: "oldSelf.hasValue() || (!has(self.limits) || (has(self.limits.diskFreeLimit) ? quantity(self.limits.diskFreeLimit).asApproximateFloat() + 3.0 * double(self.limits.?journalSegmentMib.orValue(64) * 1048576) : has(self.limits.journalSegmentMib) ? 7.0 * double(self.limits.?journalSegmentMib.orValue(64) * 1048576) : -1.0) < quantity(self.storage.size).asApproximateFloat())"
            - message: "an empty volume would raise the disk alarm: lower limits.diskFreeLimit or limits.journalSegmentMib, or raise storage.size"
              rule: "(!has(self.limits) || (has(self.limits.diskFreeLimit) ? quantity(self.limits.diskFreeLimit).asApproximateFloat() + 3.0 * double(self.limits.?journalSegmentMib.orValue(64) * 1048576) : has(self.limits.journalSegmentMib) ? 7.0 * double(self.limits.?journalSegmentMib.orValue(64) * 1048576) : -1.0) < quantity(self.storage.size).asApproximateFloat()) || !(!has(oldSelf.limits) || (has(oldSelf.limits.diskFreeLimit) ? quantity(oldSelf.limits.diskFreeLimit).asApproximateFloat() + 3.0 * double(oldSelf.limits.?journalSegmentMib.orValue(64) * 1048576) : has(oldSelf.limits.journalSegmentMib) ? 7.0 * double(oldSelf.limits.?journalSegmentMib.orValue(64) * 1048576) : -1.0) < quantity(oldSelf.storage.size).asApproximateFloat())"
            - message: >-
                demote needs standby, with the successor's archive as its store; keep both
                after a later promotion
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!has(self.demote) || has(self.standby))
            - message: >-
                demote needs standby, with the successor's archive as its store; keep both
                after a later promotion
              rule: >-
                (!has(self.demote) || has(self.standby)) || !(!has(oldSelf.demote) ||
                has(oldSelf.standby))
            - message: "archive.store is the archive that standby reads, but each cluster needs its own: set archive.store.url to a new prefix"
              optionalOldSelf: true
              rule: "oldSelf.hasValue() || (!has(self.archive) || !has(self.standby) || (has(self.archive.store.url) ? !has(self.standby.store.url) || self.archive.store.url != self.standby.store.url : has(self.standby.store.url)) || (has(self.archive.store.endpoint) ? !has(self.standby.store.endpoint) || self.archive.store.endpoint != self.standby.store.endpoint : has(self.standby.store.endpoint)) || (has(self.archive.store.claimName) ? !has(self.standby.store.claimName) || self.archive.store.claimName != self.standby.store.claimName : has(self.standby.store.claimName)))"
            - message: "archive.store is the archive that standby reads, but each cluster needs its own: set archive.store.url to a new prefix"
              rule: "(!has(self.archive) || !has(self.standby) || (has(self.archive.store.url) ? !has(self.standby.store.url) || self.archive.store.url != self.standby.store.url : has(self.standby.store.url)) || (has(self.archive.store.endpoint) ? !has(self.standby.store.endpoint) || self.archive.store.endpoint != self.standby.store.endpoint : has(self.standby.store.endpoint)) || (has(self.archive.store.claimName) ? !has(self.standby.store.claimName) || self.archive.store.claimName != self.standby.store.claimName : has(self.standby.store.claimName))) || !(!has(oldSelf.archive) || !has(oldSelf.standby) || (has(oldSelf.archive.store.url) ? !has(oldSelf.standby.store.url) || oldSelf.archive.store.url != oldSelf.standby.store.url : has(oldSelf.standby.store.url)) || (has(oldSelf.archive.store.endpoint) ? !has(oldSelf.standby.store.endpoint) || oldSelf.archive.store.endpoint != oldSelf.standby.store.endpoint : has(oldSelf.standby.store.endpoint)) || (has(oldSelf.archive.store.claimName) ? !has(oldSelf.standby.store.claimName) || oldSelf.archive.store.claimName != oldSelf.standby.store.claimName : has(oldSelf.standby.store.claimName)))"
            - message: >-
                archive.maxBacklog must be at least 1Mi and less than storage.size, or a part
                such as 20%
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?archive.?maxBacklog.hasValue() ||
                !isQuantity(self.archive.maxBacklog) || (quantity(self.archive.maxBacklog).asApproximateFloat()
                >= 1048576.0 && quantity(self.archive.maxBacklog).asApproximateFloat() <
                quantity(self.storage.size).asApproximateFloat()))
            - message: >-
                archive.maxBacklog must be at least 1Mi and less than storage.size, or a part
                such as 20%
              rule: >-
                (!self.?archive.?maxBacklog.hasValue() || !isQuantity(self.archive.maxBacklog)
                || (quantity(self.archive.maxBacklog).asApproximateFloat() >= 1048576.0 &&
                quantity(self.archive.maxBacklog).asApproximateFloat() <
                quantity(self.storage.size).asApproximateFloat())) || !(!oldSelf.?archive.?maxBacklog.hasValue() ||
                !isQuantity(oldSelf.archive.maxBacklog) ||
                (quantity(oldSelf.archive.maxBacklog).asApproximateFloat() >= 1048576.0 &&
                quantity(oldSelf.archive.maxBacklog).asApproximateFloat() < quantity(oldSelf.storage.size).asApproximateFloat()))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the cluster. Only the operator writes it.
            nullable: true
            properties:
              appliedSpec:
                description: |-
                  A digest of the last spec, without `paused`, that was completely in effect. If the current spec has another one,
                  changes are not in effect yet. It is `none` during a rolling update.
                nullable: true
                type: string
              archive:
                description: The state of the archive.
                nullable: true
                properties:
                  armed:
                    description: The id of the next hand-over. Without it, `archive.handOver` has no effect.
                    nullable: true
                    type: string
                  backlogBytes:
                    default: 0
                    description: The most that a member keeps only because the archive lacks it.
                    format: int64
                    type: integer
                  backups:
                    description: The backups that the bucket keeps, also those whose MessageQueueBackup is gone.
                    items:
                      description: A backup in the bucket.
                      properties:
                        name:
                          description: The backup's name in the archive.
                          type: string
                        point:
                          description: The number of its point.
                          format: int64
                          type: integer
                        pointTime:
                          description: RFC 3339.
                          type: string
                      required:
                      - name
                      - point
                      - pointTime
                      type: object
                    type: array
                  demotionArmed:
                    description: >-
                      Names the object and the cluster id that were seen without a pending demotion.
                      Without it, `demote` has no effect.
                    nullable: true
                    type: string
                  firstPoint:
                    description: >-
                      The start of the point-in-time recovery window, which ends at `lastPoint` and
                      excludes the gaps. RFC 3339.
                    nullable: true
                    type: string
                  gaps:
                    description: "Times without an exact point: the newest 20, oldest first."
                    items:
                      description: A time without an exact point.
                      properties:
                        from:
                          description: RFC 3339.
                          type: string
                        to:
                          description: RFC 3339. Absent while the gap lasts.
                          nullable: true
                          type: string
                      required:
                      - from
                      type: object
                    type: array
                  handOver:
                    description: The last hand-over.
                    nullable: true
                    properties:
                      id:
                        description: Names the attempt.
                        type: string
                      stage:
                        description: "`Closing`, `HandedOver`, `TakingBack`, `TakenBack` or `GivenUp`."
                        type: string
                    required:
                    - id
                    - stage
                    type: object
                  lastExactPoint:
                    description: The last point with no queue behind, RFC 3339.
                    nullable: true
                    type: string
                  lastPoint:
                    description: RFC 3339.
                    nullable: true
                    type: string
                  queuesBehind:
                    description: The first 20 queues that are behind in the last point, as `vhost/name`.
                    items:
                      type: string
                    type: array
                  store:
                    description: The bucket in which the archive has begun.
                    nullable: true
                    type: string
                type: object
              binding:
                description: The connection Secret for clients (servicebinding.io).
                nullable: true
                properties:
                  formerUsernames:
                    description: Former default users that are still to be removed.
                    items:
                      type: string
                    type: array
                  name:
                    description: The name of the Secret.
                    type: string
                  resourceVersion:
                    description: >-
                      The version of the Secret whose password is in effect, and `+scram` if it has
                      SCRAM verifiers.
                    nullable: true
                    type: string
                  username:
                    description: The default user's name in that version.
                    nullable: true
                    type: string
                required:
                - name
                type: object
              clusterID:
                description: >-
                  The id that the brokers were given once, at bootstrap. Recorded before any
                  broker is told.
                nullable: true
                type: string
              conditions:
                description: The conditions of the cluster, such as Ready, Available and Degraded.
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
              decisions:
                description: What the operator did, and what it is holding back; at most 20, newest first.
                items:
                  description: Something that the operator did, or is holding back.
                  properties:
                    message:
                      description: What the operator did or is holding back, and why.
                      type: string
                    outcome:
                      description: "`Done` or `Held`."
                      enum:
                      - Done
                      - Held
                      type: string
                    reason:
                      description: A reason as in conditions.
                      type: string
                    since:
                      description: When it was done, or since when it has been held back, RFC 3339.
                      type: string
                  required:
                  - message
                  - outcome
                  - reason
                  - since
                  type: object
                type: array
              definitions:
                description: The definitions that were imported last.
                nullable: true
                properties:
                  digest:
                    description: The beginning of the file's SHA-256, hexadecimal.
                    type: string
                  refused:
                    description: The definitions that the cluster rejected, and why.
                    nullable: true
                    type: string
                required:
                - digest
                type: object
              divergedMembers:
                description: >-
                  Members that had diverged replicas when they last responded. If such a member
                  is removed, its claim is kept.
                items:
                  type: string
                type: array
              drainedZones:
                description: The zones of `placement.drainZones` that have no member any more.
                items:
                  type: string
                type: array
              earlierArchives:
                description: >-
                  The archives of earlier terms as primary, oldest first. Holdfast never deletes
                  them.
                items:
                  description: The archive of a term as primary that has ended.
                  properties:
                    clusterID:
                      description: The cluster's id during that term.
                      type: string
                    fencingRecord:
                      description: The fencing record that ended the term.
                      type: string
                    url:
                      description: The `store.url` with which a restore reads it.
                      type: string
                  required:
                  - clusterID
                  - fencingRecord
                  - url
                  type: object
                type: array
              failovers:
                description: Automatic leader failovers.
                nullable: true
                properties:
                  count:
                    default: 0
                    description: >-
                      The number of leader changes after a failure. It is a lower bound, since each
                      broker counts from its own start.
                    format: int64
                    type: integer
                  lastAt:
                    description: RFC 3339.
                    nullable: true
                    type: string
                  lastDurationMs:
                    description: From the last sign of the old leader until the new one served.
                    format: int64
                    nullable: true
                    type: integer
                type: object
              founder:
                description: >-
                  The one member that was asked to bootstrap the cluster. It is asked again only
                  while it has the same disk.
                nullable: true
                properties:
                  member:
                    description: The name of the member.
                    type: string
                  uuid:
                    description: UUID of its data directory at that time.
                    type: string
                required:
                - member
                - uuid
                type: object
              image:
                description: The image that members should run.
                nullable: true
                type: string
              leaving:
                description: |-
                  The member that is being removed: `spec.members` is lower than the number of members, or it is replaced.
                  Recorded before the brokers are asked.
                nullable: true
                properties:
                  avoidedZones:
                    description: |-
                      The zones of `placement.drainZones` when the replacement began. A successor that runs in one of them is not
                      replaced in turn.
                    items:
                      type: string
                    type: array
                  bytesAtFirst:
                    description: The highest value of `bytesLeft` since the removal began.
                    format: int64
                    nullable: true
                    type: integer
                  bytesLeft:
                    description: Bytes of messages in the replicas that are still on it.
                    format: int64
                    nullable: true
                    type: integer
                  left:
                    default: false
                    description: >-
                      True once the brokers have removed it. Its pod and other objects are then
                      deleted.
                    type: boolean
                  name:
                    description: The name of its pod.
                    type: string
                  replacedBecause:
                    description: Why the member is replaced. Absent when scaling down.
                    nullable: true
                    type: string
                  replicas:
                    default: 0
                    description: Replicas that are still on it, with the one of the metadata.
                    format: int64
                    type: integer
                  secondsLeft:
                    description: How many seconds it will take to move its replicas, at the average rate so far.
                    format: int64
                    nullable: true
                    type: integer
                  since:
                    description: RFC 3339.
                    type: string
                  successor:
                    description: The name of the new member's pod.
                    nullable: true
                    type: string
                  targetZone:
                    description: >-
                      The successor's zone, if the member is replaced because of
                      `placement.rebalanceAfterSeconds`.
                    nullable: true
                    type: string
                required:
                - name
                - since
                type: object
              memberCount:
                default: 0
                description: Members that exist.
                format: int32
                type: integer
              members:
                description: The state of each member.
                items:
                  description: One broker.
                  properties:
                    diskUsedPercent:
                      description: How full its volume is, in percent.
                      format: int32
                      nullable: true
                      type: integer
                    lagging:
                      default: 0
                      description: Groups that it leads and that have a voter far behind.
                      format: int64
                      type: integer
                    leaders:
                      default: 0
                      description: Groups that it leads.
                      format: int64
                      type: integer
                    name:
                      description: The name of its pod.
                      type: string
                    node:
                      description: The node of its pod.
                      nullable: true
                      type: string
                    ready:
                      default: false
                      description: Whether the broker has started and its pod is Ready.
                      type: boolean
                    replicas:
                      default: 0
                      description: Groups of which it has a replica.
                      format: int64
                      type: integer
                    state:
                      description: The member's state, or what it waits for.
                      nullable: true
                      type: string
                    uuid:
                      description: >-
                        UUID of its last data directory that belonged to this cluster, even while the
                        member is silent or blank.
                      nullable: true
                      type: string
                    version:
                      description: The version of its broker.
                      nullable: true
                      type: string
                    zone:
                      description: The zone in which it runs.
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              podIDs:
                description: >-
                  The default of `spec.podIDs`, if the operator has detected OpenShift for this
                  cluster.
                enum:
                - Image
                - Platform
                - null
                nullable: true
                type: string
              progress:
                description: The progress of a change of the spec.
                nullable: true
                properties:
                  behind:
                    default: 0
                    description: Groups with replicas that are behind, missing, or on a member that is leaving.
                    format: int64
                    type: integer
                  generation:
                    default: 0
                    description: The generation of the spec that is being brought into effect.
                    format: int64
                    type: integer
                  outdated:
                    default: 0
                    description: Members that do not run what the spec asks for.
                    format: int64
                    type: integer
                  since:
                    default: ""
                    description: Since when the remaining work has not decreased, RFC 3339.
                    type: string
                  unready:
                    default: 0
                    description: >-
                      Members that are not ready or are to leave; for a cluster that is to hibernate,
                      members that still run.
                    format: int64
                    type: integer
                type: object
              quorum:
                description: The metadata group. Declarations need its quorum.
                nullable: true
                properties:
                  live:
                    default: 0
                    description: Brokers that respond to the operator.
                    format: int32
                    type: integer
                  metadataLeader:
                    description: The member that leads the metadata group.
                    nullable: true
                    type: string
                  present:
                    default: false
                    description: Whether it has quorum.
                    type: boolean
                type: object
              readyImage:
                description: >-
                  The last image with which all members were Ready. A cluster whose spec sets no
                  image runs it.
                nullable: true
                type: string
              readyMembers:
                description: Ready members and all members, such as `3/3`.
                nullable: true
                type: string
              rebalanceFailures:
                additionalProperties:
                  description: Moves to one zone that were given up.
                  properties:
                    count:
                      description: How many in a row.
                      format: int32
                      type: integer
                    message:
                      description: Why the last one was given up.
                      type: string
                    retryAt:
                      description: The earliest time of the next attempt, in RFC 3339.
                      type: string
                  required:
                  - count
                  - message
                  - retryAt
                  type: object
                description: By zone, the moves of `placement.rebalanceAfterSeconds` that were given up.
                type: object
              replication:
                description: The replication settings that the brokers were given.
                nullable: true
                properties:
                  factor:
                    description: |-
                      Replicas of a queue without a policy; absent if the cluster was bootstrapped for an earlier object, since
                      deleted.
                    format: int32
                    nullable: true
                    type: integer
                  minInSyncReplicas:
                    description: Replicas that confirms wait for; 0 is a majority.
                    format: int32
                    nullable: true
                    type: integer
                type: object
              requests:
                description: |-
                  The last ten values of each of the annotations `holdfast.dev/restart`, `holdfast.dev/restart-member` and
                  `holdfast.dev/replace-member` and of the plugin's own, and what became of them.
                items:
                  description: A restart or a replacement that an annotation has asked for.
                  properties:
                    kind:
                      description: "What was asked for: `Restart`, `RestartMember` or `ReplaceMember`."
                      enum:
                      - Restart
                      - RestartMember
                      - ReplaceMember
                      type: string
                    pending:
                      description: The members that are still to be restarted or replaced.
                      items:
                        description: A member that a request has not dealt with yet.
                        properties:
                          name:
                            description: The name of its pod.
                            type: string
                          podUID:
                            description: For a restart, the UID of the pod that has to go.
                            nullable: true
                            type: string
                        required:
                        - name
                        type: object
                      type: array
                    refusal:
                      description: Why the request was refused. It is not tried again.
                      nullable: true
                      type: string
                    value:
                      description: |-
                        The annotation's value, after `KEY=` for an annotation of the plugin. It is not acted on again while it is listed
                        here.
                      type: string
                  required:
                  - kind
                  - value
                  type: object
                type: array
              restore:
                description: The backup that the cluster began with.
                nullable: true
                properties:
                  archive:
                    description: The bucket of the archive that is restored.
                    nullable: true
                    type: string
                  barrier:
                    description: The barrier of a backup in snapshots.
                    type: string
                  bytesNeeded:
                    default: 0
                    description: Bytes of files that the first member needs in total.
                    format: int64
                    type: integer
                  bytesPresent:
                    default: 0
                    description: Bytes of files that the first member has received.
                    format: int64
                    type: integer
                  completedAt:
                    description: When the cluster was bootstrapped from the backup, RFC 3339.
                    nullable: true
                    type: string
                  damaged:
                    description: >-
                      Snapshots that could not be read, or are damaged; their data came from other
                      copies.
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
                  manifestSha256:
                    description: SHA-256 of the backup's manifest, hexadecimal.
                    type: string
                  messages:
                    description: The number of messages in that point.
                    format: int64
                    nullable: true
                    type: integer
                  point:
                    description: The number of the archive's point that was restored.
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    description: The time of that point, RFC 3339.
                    nullable: true
                    type: string
                  queues:
                    description: The number of queues in that point.
                    format: int64
                    nullable: true
                    type: integer
                  queuesBehind:
                    description: The first 20 queues that are behind in that point, as `vhost/name`.
                    items:
                      type: string
                    type: array
                  startedAt:
                    description: RFC 3339.
                    nullable: true
                    type: string
                type: object
              rollout:
                description: The last good pod template, and the update that `rollout.canary` is checking.
                nullable: true
                properties:
                  clusterID:
                    description: The cluster that this record is valid for.
                    nullable: true
                    type: string
                  lastGoodSpec:
                    description: |-
                      The spec that gave the last good pod template, as JSON. It is also recorded without `rollout.canary`, so that the
                      change that enables the canary can be rolled back.
                    nullable: true
                    type: string
                  update:
                    description: The update that the canary is checking, or has rejected.
                    nullable: true
                    properties:
                      checking:
                        description: The updated member that has to pass the canary next.
                        nullable: true
                        properties:
                          name:
                            description: The name of its pod.
                            type: string
                          since:
                            description: Since when nothing but the update would explain a failure, in RFC 3339.
                            type: string
                        required:
                        - name
                        - since
                        type: object
                      failingBefore:
                        description: Members that were failing before the update. Their failures cause no rollback.
                        items:
                          type: string
                        type: array
                      failure:
                        description: Why the update was rolled back.
                        nullable: true
                        type: string
                      since:
                        description: When the operator first saw it, in RFC 3339.
                        type: string
                      template:
                        description: A digest of the desired pod template.
                        type: string
                    required:
                    - since
                    - template
                    type: object
                type: object
              selector:
                description: Label selector of the pods, for the scale subresource.
                nullable: true
                type: string
              smallQueueWait:
                description: The pod that is waiting for `rollout.smallQueueWaitSeconds`.
                nullable: true
                properties:
                  podUID:
                    description: The UID of the pod.
                    type: string
                  since:
                    description: When it was first held back, RFC 3339.
                    type: string
                required:
                - podUID
                - since
                type: object
              standby:
                description: The state of a standby, and when it was promoted.
                nullable: true
                properties:
                  armed:
                    description: |-
                      Names the object, the bucket and the disk that were seen following with `promote: Never`. Without it,
                      `standby.promote` has no effect.
                    nullable: true
                    type: string
                  fencingRecord:
                    description: >-
                      The fencing record of its promotion, for the former primary's
                      `demote.fencingRecord`.
                    nullable: true
                    type: string
                  lagSeconds:
                    description: "Replication lag: the age of that point. Absent after a promotion."
                    format: int64
                    nullable: true
                    type: integer
                  point:
                    description: "The number of its last point. After a promotion: of the point from which the cluster continued."
                    format: int64
                    nullable: true
                    type: integer
                  pointTime:
                    description: >-
                      The time of that point, RFC 3339. A failover has lost what the former primary
                      confirmed later.
                    nullable: true
                    type: string
                  promotedAt:
                    description: When it became the primary, RFC 3339.
                    nullable: true
                    type: string
                  promotion:
                    description: How it became the primary.
                    enum:
                    - Never
                    - Switchover
                    - Failover
                    - ForcedFailover
                    - null
                    nullable: true
                    type: string
                  queuesBehind:
                    description: The first 20 queues that are behind in that point, as `vhost/name`.
                    items:
                      type: string
                    type: array
                  unfenced:
                    description: "After a forced failover: the former primary's archive has no fencing record yet."
                    type: boolean
                type: object
            type: object
        required:
        - spec
        title: MessageQueueCluster
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 40 characters: names of pods, Services and Secrets are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 40
        - message: "metadata.name names Services: start with a letter, then lower-case letters, digits and '-', such as 'orders-1'"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: "spec.replication.minInSyncReplicas is above the default number of replicas: lower it, or set replication.factor"
          optionalOldSelf: true
          rule: >-
            oldSelf.hasValue() || (self.spec.?replication.?factor.hasValue() ||
            self.spec.?replication.?minInSyncReplicas.orValue(0) <= [3,
            self.?status.?replication.?factor.orValue(0)].max())
        - message: "spec.replication.minInSyncReplicas is above the default number of replicas: lower it, or set replication.factor"
          rule: >-
            (self.spec.?replication.?factor.hasValue() ||
            self.spec.?replication.?minInSyncReplicas.orValue(0) <= [3, self.?status.?replication.?factor.orValue(0)].max())
            || !(oldSelf.spec.?replication.?factor.hasValue() ||
            oldSelf.spec.?replication.?minInSyncReplicas.orValue(0) <= [3,
            oldSelf.?status.?replication.?factor.orValue(0)].max())
        - message: "spec.shovels.secretNames has a Secret whose key opens this cluster's admin API: give the link a Secret of its own"
          optionalOldSelf: true
          rule: >-
            oldSelf.hasValue() || (!self.spec.?shovels.?secretNames.hasValue() ||
            !(self.metadata.name + '-ca' in self.spec.shovels.secretNames || self.metadata.name +
            '-tls' in self.spec.shovels.secretNames))
        - message: "spec.shovels.secretNames has a Secret whose key opens this cluster's admin API: give the link a Secret of its own"
          rule: >-
            (!self.spec.?shovels.?secretNames.hasValue() || !(self.metadata.name + '-ca' in
            self.spec.shovels.secretNames || self.metadata.name + '-tls' in
            self.spec.shovels.secretNames)) || !(!oldSelf.spec.?shovels.?secretNames.hasValue() ||
            !(oldSelf.metadata.name + '-ca' in oldSelf.spec.shovels.secretNames ||
            oldSelf.metadata.name + '-tls' in oldSelf.spec.shovels.secretNames))
    served: true
    storage: false
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.members
        statusReplicasPath: .status.memberCount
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
  name: messagequeuebackupschedules.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - messagequeue
    kind: MessageQueueBackupSchedule
    plural: messagequeuebackupschedules
    shortNames:
    - mqbs
    singular: messagequeuebackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastScheduleTime
      name: Last
      type: date
    - jsonPath: .status.lastCompleted.name
      name: Last-Completed
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackupHealthy")].status
      name: Healthy
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackupVerified")].status
      name: Verified
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.timeZone
      name: Zone
      priority: 1
      type: string
    - jsonPath: .status.nextScheduleTime
      name: Next
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Creates a MessageQueueBackup at the times of a cron expression, and deletes
          those that are not kept. holdfast.dev/v1beta1 has the same fields, and describes
          them.
        properties:
          spec:
            properties:
              backup:
                default:
                  allowPartial: false
                  deadlineSeconds: 3600
                  method: VolumeSnapshot
                  retries: 2
                  volumeSnapshot:
                    holdUntil: Cut
                    members: Covering
                    owner: Backup
                properties:
                  allowPartial:
                    default: false
                    type: boolean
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
                type: object
                x-kubernetes-validations:
                - message: "volumeSnapshot has no effect with method Archive: remove it"
                  rule: >-
                    self.method != 'Archive' || !(has(self.volumeSnapshot.className) ||
                    has(self.volumeSnapshot.labels) || has(self.volumeSnapshot.errorTimeoutSeconds) ||
                    self.volumeSnapshot.members != 'Covering' || self.volumeSnapshot.holdUntil != 'Cut' ||
                    self.volumeSnapshot.owner != 'Backup')
              cluster:
                properties:
                  name:
                    maxLength: 40
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              concurrencyPolicy:
                default: Forbid
                enum:
                - Forbid
                - Replace
                type: string
              deleteRetainedSnapshots:
                nullable: true
                type: boolean
              failedHistoryLimit:
                default: 3
                format: int32
                maximum: 100.0
                minimum: 0.0
                type: integer
              immediate:
                default: false
                type: boolean
              retention:
                default: {}
                properties:
                  count:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  daily:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  days:
                    format: int32
                    maximum: 36500.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  monthly:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  weekly:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              schedule:
                maxLength: 100
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: >-
                    schedule has five fields with one space between them, such as '0 3 * * *'
                    (minute, hour, day of month, month, day of week)
                  rule: >-
                    self.matches('^@(yearly|annually|monthly|weekly|daily|hourly)$') ||
                    self.matches('^([^ ]+ ){4}[^ ]+$')
              suspend:
                default: false
                type: boolean
              timeZone:
                default: Etc/UTC
                maxLength: 64
                minLength: 1
                type: string
              verification:
                nullable: true
                properties:
                  deadlineSeconds:
                    default: 3600
                    format: int32
                    maximum: 86400.0
                    minimum: 10.0
                    type: integer
                  every:
                    default: 1
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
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
            required:
            - cluster
            - schedule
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
              active:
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
              kept:
                default: 0
                format: int32
                type: integer
              lastCompleted:
                nullable: true
                properties:
                  at:
                    type: string
                  name:
                    type: string
                required:
                - at
                - name
                type: object
              lastFailed:
                nullable: true
                properties:
                  at:
                    type: string
                  name:
                    type: string
                required:
                - at
                - name
                type: object
              lastScheduleTime:
                nullable: true
                type: string
              lastVerified:
                nullable: true
                properties:
                  at:
                    type: string
                  name:
                    type: string
                required:
                - at
                - name
                type: object
              nextScheduleTime:
                nullable: true
                type: string
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              resumedAt:
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 40 characters: names of backups and snapshots are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 40
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastScheduleTime
      name: Last
      type: date
    - jsonPath: .status.lastCompleted.name
      name: Last-Completed
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackupHealthy")].status
      name: Healthy
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackupVerified")].status
      name: Verified
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.timeZone
      name: Zone
      priority: 1
      type: string
    - jsonPath: .status.nextScheduleTime
      name: Next
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: >-
          Creates a MessageQueueBackup at the times of a cron expression, and deletes
          those that are not kept.
        properties:
          spec:
            description: >-
              Creates a `MessageQueueBackup` at the times of a cron expression, and deletes
              those that are not kept.
            properties:
              backup:
                default:
                  allowPartial: false
                  deadlineSeconds: 3600
                  method: VolumeSnapshot
                  retries: 2
                  volumeSnapshot:
                    holdUntil: Cut
                    members: Covering
                    owner: Backup
                description: How each backup is made.
                properties:
                  allowPartial:
                    default: false
                    description: |-
                      Leave queues without quorum out, and list them in the status, instead of failing. With `method: Archive`, the
                      backup may have an earlier state of them.
                    type: boolean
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
                type: object
                x-kubernetes-validations:
                - message: "volumeSnapshot has no effect with method Archive: remove it"
                  rule: >-
                    self.method != 'Archive' || !(has(self.volumeSnapshot.className) ||
                    has(self.volumeSnapshot.labels) || has(self.volumeSnapshot.errorTimeoutSeconds) ||
                    self.volumeSnapshot.members != 'Covering' || self.volumeSnapshot.holdUntil != 'Cut' ||
                    self.volumeSnapshot.owner != 'Backup')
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
              concurrencyPolicy:
                default: Forbid
                description: What happens when a backup is due while the last one is still running.
                enum:
                - Forbid
                - Replace
                type: string
              deleteRetainedSnapshots:
                description: |-
                  Delete the snapshots of pruned backups and failed attempts from the storage, even if their VolumeSnapshotClass
                  has `deletionPolicy: Retain`. Snapshots of backups that were deleted in any other way stay.
                nullable: true
                type: boolean
              failedHistoryLimit:
                default: 3
                description: |-
                  Number of failed backups that are kept, newest first. If `retention` has a rule, damaged backups count as
                  failed.
                format: int32
                maximum: 100.0
                minimum: 0.0
                type: integer
              immediate:
                default: false
                description: Create the first backup as soon as the schedule exists.
                type: boolean
              retention:
                default: {}
                description: |-
                  Which completed backups are kept: all that at least one of these rules keeps, and always the newest.
                  Backups of an earlier cluster with the same name are never deleted. Default: all.
                  A backup of method Archive is released in the bucket first, so it stays while its cluster cannot do that.
                properties:
                  count:
                    description: Keep the newest N backups.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  daily:
                    description: Keep the newest backup of each day, for the last N days that have one.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  days:
                    description: Keep all backups that are younger than N days.
                    format: int32
                    maximum: 36500.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  monthly:
                    description: Keep the newest backup of each month, for the last N months that have one.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  weekly:
                    description: >-
                      Keep the newest backup of each week (from Monday), for the last N weeks that
                      have one.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              schedule:
                description: |-
                  When backups are due: minute, hour, day of month, month, day of week, as in cron(5), or `@daily` and the like. A
                  time that a clock change skips is due right after the change; one that it repeats is due once.
                maxLength: 100
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: >-
                    schedule has five fields with one space between them, such as '0 3 * * *'
                    (minute, hour, day of month, month, day of week)
                  rule: >-
                    self.matches('^@(yearly|annually|monthly|weekly|daily|hourly)$') ||
                    self.matches('^([^ ]+ ){4}[^ ]+$')
                - message: >-
                    must be minute (0-59), hour (0-23), day of month (1-31), month (1-12) and day
                    of week (0-7), such as '0 3 * * SUN'
                  rule: >-
                    self.matches('^(@(yearly|annually|monthly|weekly|daily|hourly)|(?i)([*?]|[0-5]?[0-9])(/0?[1-9][0-9]*)?([-,]([*?]|[0-5]?[0-9])(/0?[1-9][0-9]*)?)* ([*?]|[01]?[0-9]|2[0-3])(/0?[1-9][0-9]*)?([-,]([*?]|[01]?[0-9]|2[0-3])(/0?[1-9][0-9]*)?)* ([*?]|(0?[1-9]|[12][0-9]|3[01]|L)W?)(/0?[1-9][0-9]*)?([-,]([*?]|(0?[1-9]|[12][0-9]|3[01]|L)W?)(/0?[1-9][0-9]*)?)* ([*?]|0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/0?[1-9][0-9]*)?([-,]([*?]|0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/0?[1-9][0-9]*)?)* ([*?]|[+]?(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(#[1-5L]|L)?)(/0?[1-9][0-9]*)?([-,]([*?]|[+]?(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(#[1-5L]|L)?)(/0?[1-9][0-9]*)?)*)$')
                - message: "names a day that never comes: write L for the last day of the month"
                  rule: "!self.matches('(?i) (3[01] (0?2|feb)|31 (0?[469]|11|apr|jun|sep|nov)) [*?]$')"
              suspend:
                default: false
                description: While true, no backup is created and none is deleted.
                type: boolean
              timeZone:
                default: Etc/UTC
                description: >-
                  The time zone of `schedule` and of the days, weeks and months of `retention`,
                  by its IANA name.
                maxLength: 64
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: must be an IANA time zone, such as Europe/Berlin or Etc/UTC
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.matches('^[A-Za-z]') && self != 'Local' &&
                    timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0)
                - message: must be an IANA time zone, such as Europe/Berlin or Etc/UTC
                  rule: >-
                    (self.matches('^[A-Za-z]') && self != 'Local' &&
                    timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0) || self == oldSelf
              verification:
                description: Verifies backups by test restores.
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
                  every:
                    default: 1
                    description: Verify every Nth backup.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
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
            required:
            - cluster
            - schedule
            type: object
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: Waiting for the operator
                reason: Pending
                status: Unknown
                type: Ready
            description: The state of the schedule. Only the operator writes it.
            nullable: true
            properties:
              active:
                description: The backup in progress.
                nullable: true
                type: string
              conditions:
                description: The conditions of the schedule.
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
              kept:
                default: 0
                description: Completed backups of this schedule that exist.
                format: int32
                type: integer
              lastCompleted:
                description: The newest backup that completed.
                nullable: true
                properties:
                  at:
                    description: When it completed, failed or was verified, RFC 3339.
                    type: string
                  name:
                    description: The name of the MessageQueueBackup.
                    type: string
                required:
                - at
                - name
                type: object
              lastFailed:
                description: |-
                  The newest backup that failed, or had a defect and was deleted, if it is newer than `lastCompleted`. It may no
                  longer exist.
                nullable: true
                properties:
                  at:
                    description: When it completed, failed or was verified, RFC 3339.
                    type: string
                  name:
                    description: The name of the MessageQueueBackup.
                    type: string
                required:
                - at
                - name
                type: object
              lastScheduleTime:
                description: The last due time that was handled, RFC 3339.
                nullable: true
                type: string
              lastVerified:
                description: The newest verified backup. `retention` never deletes it.
                nullable: true
                properties:
                  at:
                    description: When it completed, failed or was verified, RFC 3339.
                    type: string
                  name:
                    description: The name of the MessageQueueBackup.
                    type: string
                required:
                - at
                - name
                type: object
              nextScheduleTime:
                description: The next due time, RFC 3339.
                nullable: true
                type: string
              observedGeneration:
                description: The spec generation that this status describes.
                format: int64
                nullable: true
                type: integer
              resumedAt:
                description: >-
                  When the last suspension of the schedule, or the cluster's last hibernation or
                  time as a standby, ended, RFC 3339.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: MessageQueueBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: "metadata.name has more than 40 characters: names of backups and snapshots are made from it; use a shorter one"
          rule: size(self.metadata.name) <= 40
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
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    {{- if .Values.crds.keep }}
    helm.sh/resource-policy: keep
    {{- end }}
    holdfast.dev/chart: {{ .Chart.Version | quote }}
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
{{- end }}
