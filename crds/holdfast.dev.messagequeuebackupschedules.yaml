apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
