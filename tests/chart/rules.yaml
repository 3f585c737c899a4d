# The rules of v1beta1, by kind. Each value replaces the `$` of the spec, and `says` matches the message for a bad one.

MessageQueueCluster:
- spec: '{authentication: {issuers: [{url: $, audience: mq}]}}'
  says: url must be
  good: ["https://id.example/realms/shop", "HTTPS://id.example:8443"]
  bad: [not a url, "http://id.example", "https://", ""]
- spec: '{authentication: {issuers: [{url: $, audience: mq, keysSecretName: keys}]}}'
  says: url must be
  good: [my-issuer]
  bad: [ldap, ""]
- spec: '{authentication: {issuers: [{url: "https://a", audience: mq}, {url: $, audience: mq}]}}'
  says: listed twice
  good: ["https://b"]
  bad: ["https://a"]
- spec: '{authentication: {issuers: [{url: "https://a", audience: $}]}}'
  says: not be empty
  good: [mq]
  bad: [""]
- spec: '{authentication: {issuers: [{url: a, audience: mq, jwksUrl: $}]}}'
  says: HTTPS URL
  good: ["https://a/keys?v=2"]
  bad: ["http://a/keys"]
- spec: '{authentication: {issuers: [{url: a, audience: mq, jwksUrl: "https://a", $: b}]}}'
  says: either jwksUrl
  good: [caSecretName]
  bad: [keysSecretName]
- spec: '{authentication: {issuers: [{url: "https://a", audience: mq, rights: Stored, <<: $}]}}'
  says: ignores scopes
  good: [{}, {scopeClaims: []}]
  bad: [{scopePrefix: ""}, {scopeClaims: [a]}, {scopeAliases: {a: []}}]
- spec: '{authentication: {issuers: [{url: "https://a", audience: mq, console: {clientId: a, parameters: {$: b}}}]}}'
  says: the console sets
  good: [audience]
  bad: [scope, redirect_uri]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], <<: $}}}'
  says: either userSearch
  good: [{userSearch: {base: dc=a, attribute: uid}}]
  bad: [{}, {userSearch: {base: dc=a, attribute: uid}, userDnPattern: "uid=${username},dc=a"}]
- spec: '{authentication: {ldap: {urls: [$], userSearch: {base: dc=a, attribute: uid}}}}'
  says: must be ldaps
  good: ["ldap://a:389/", "ldaps://[fd00::1]"]
  bad: [a.example, "ldaps://a/dc=a"]
- spec: '{authentication: {ldap: {urls: [$], insecure: true, userSearch: {base: dc=a, attribute: uid}}}}'
  says: insecure has no effect
  good: ["ldap://a"]
  bad: ["ldaps://a"]
- spec: '{authentication: {issuers: [{url: "https://a", audience: mq, discoveryUrl: $}]}}'
  says: HTTPS URL
  good: ["https://a/b?p=c"]
  bad: ["http://a/b"]
- spec: '{authentication: {issuers: [{url: "https://a", audience: mq, discoveryUrl: "https://b", $: b}]}}'
  says: discoveryUrl has no effect
  good: [caSecretName]
  bad: [keysSecretName]
- spec: '{authentication: {http: {userUrl: $}}}'
  says: HTTP or HTTPS URL
  good: ["http://auth:8000/user?key=a@b", "https://auth"]
  bad: [auth/user, "http://a:b@auth/user", "http://auth/user#a"]
- spec: '{authentication: {http: {userUrl: &u "http://a", vhostUrl: *u, resourceUrl: *u, topicUrl: $}}}'
  says: or none of them
  good: ["http://a"]
  bad: [null]
- spec: '{authentication: {http: {userUrl: $, caSecretName: ca}}}'
  says: without TLS
  good: ["https://a"]
  bad: ["http://a"]
- spec: '{listeners: {mqtt: {enabled: true, clientIdMustMatch: $}}}'
  says: listener with TLS
  good: [User]
  bad: [Certificate]
- spec: '{listeners: {mqtts: {enabled: true, clientIdMustMatch: Certificate}, certificateLogin: $}}'
  says: needs certificateLogin
  good: [{mode: Optional, secretName: ca, usernameFrom: URI}]
  bad: [{mode: "Off"}, null]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], userSearch: {base: dc=a, attribute: a}, userBindPattern: $}}}'
  says: "@DOMAIN or"
  good: ["${username}@a.example", 'SHOP\${username}']
  bad: ["${username}", "SHOP/${username}", "cn=${username},dc=a"]
- spec: '{authentication: {ldap: $}}'
  says: userBindPattern needs userSearch
  good: [{urls: ["ldaps://a"], userBindPattern: "${username}@a", userSearch: {base: dc=a, attribute: a}}]
  bad: [{urls: ["ldaps://a"], userBindPattern: "${username}@a", userDnPattern: "cn=${username},dc=a"}]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], userSearch: {base: dc=a, attribute: a}, nestedGroupDepth: 2, groups: $}}}'
  says: nestedGroupDepth has no effect
  good: [{cn=a: ["read:*/*"]}]
  bad: [{}]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], userDnPattern: $}}}'
  says: begins with the user
  good: ["uid=${username},dc=a"]
  bad: ["${username}@a", "uid=%s,dc=a"]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], userSearch: $}}}'
  says: must be a DN|no filter
  good: [{base: dc=a, attribute: sAMAccountName}]
  bad: [{base: people, attribute: uid}, {base: dc=a, attribute: (uid=*)}]
- spec: '{authentication: {ldap: {urls: ["ldaps://a"], userSearch: &s {base: dc=a, attribute: a}, groupSearch: *s, groups: $}}}'
  says: without groups|whole DN
  good: [{cn=a: []}]
  bad: [{}, {admins: []}]
- spec: '{listeners: {proxyProtocol: {from: [$]}}}'
  says: must be a network
  good: [10.0.8.0/24, 10.0.8.1/24, "fd00::/8"]
  bad: [everybody, 10.0.8.1, 10.0.0.0/33]
- spec: '{listeners: {advertisedAddress: $}}'
  says: without scheme
  good: [mq.Example.com, 10.0.0.1, "fd00::1"]
  bad: ["host:9092", "amqp://a", bücher.example, a b]
- spec: '{listeners: {kafkaTLS: {enabled: true, advertisedAddress: $}}}'
  says: advertisedPort
  good: [kafka]
  bad: ["host:9092", "[fd00::1]"]
- spec: '{listeners: {extraSans: [$]}}'
  says: host name in ASCII
  good: ["*.example.com", "::1"]
  bad: [bücher.example, "a:1"]
- spec: '{listeners: {clientTLS: {secretName: $}}}'
  says: name of a Kubernetes object
  good: [tls.example-1]
  bad: [shop/tls, My_Secret]
- spec: '{listeners: {service: {annotations: {$: a}}}}'
  says: write each key
  good: [Example.com/a_b]
  bad: [a b, a/b/c]
- spec: '{listeners: {additionalServices: [{name: a, listeners: [amqps], annotations: {$: a}}]}}'
  says: write each key
  good: [example.com/a]
  bad: [a b]
- spec: '{inheritedMetadata: {labels: $}}'
  says: label value|write each key|another prefix
  good: [{example.com/Team: "", a: B_1.c}]
  bad: [{a: b c}, {Example.com/a: b}, {holdfast.dev/member: a}]
- spec: '{definitions: {secretName: a, key: $}}'
  says: must be a key
  good: [definitions_1.json]
  bad: [/etc/definitions.json]
- spec: '{image: $}'
  says: image reference
  good: [broker, "localhost:5000/a/b_c:V1.2", "a/b:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"]
  bad: ["https://a/b", a/Broker, "a:", a b]
- spec: '{storage: {size: 10Gi, autoGrow: {limit: $}}}'
  says: below size
  good: [10240Mi, 1.5Ti]
  bad: [5Gi, 10G]
- spec: '{storage: {size: $}}'
  says: more than zero
  good: [0.5Gi]
  bad: ["0", 0.0Gi]
- spec: '{members: $, replication: {factor: 5, minInSyncReplicas: 4}}'
  says: add members
  good: [5, 6]
  bad: [4, 1]
- spec: '{members: 5, replication: {minInSyncReplicas: $}}'
  says: set replication.factor
  good: [3]
  bad: [4]
- spec: '{placement: {zones: [a, b], drainZones: $}}'
  says: every zone
  good: [[a], []]
  bad: [[b, a]]
- spec: '{placement: $}'
  says: label key|label value
  good: [{topologyKey: kubernetes.io/hostname, zones: [eu-west-1a]}]
  bad: [{topologyKey: a b}, {zones: ["a,b"]}]
- spec: '{resources: {requests: {cpu: $}, limits: {cpu: "0.7"}}}'
  says: not be above
  good: [700m, 0]
  bad: [1, 701m]
- spec: '{resources: {requests: {memory: 1Gi}, limits: {memory: $}}}'
  says: not be above
  good: [1073741824, 2G]
  bad: [1G, 1024]
- spec: '{resources: {limits: {$: 1}}}'
  says: a container has
  good: [example.com/gpu, ephemeral-storage]
  bad: [storage, mem]
- spec: '{limits: {memoryHighWatermark: $}, resources: {limits: {memory: 1Gi}}}'
  says: at least 16Mi|must be below
  good: [16Mi, 1G]
  bad: [1Gi, 15Mi]
- spec: '{limits: $, storage: {size: 1Gi}}'
  says: disk alarm
  good: [{}, {diskFreeLimit: 831Mi}, {journalSegmentMib: 146}]
  bad: [{diskFreeLimit: 832Mi}, {journalSegmentMib: 147}]
- spec: '{archive: {store: {url: "file:///a", claimName: a}, maxBacklog: $}}'
  says: maxBacklog must be
  good: [20%, 1Mi]
  bad: [10Gi, 1Ki]
- spec: '{archive: {store: {url: "file:///a", claimName: a}}, demote: {fencingRecord: 1-2}, <<: $}'
  says: demote needs standby
  good: [{standby: {store: {url: "file:///b", claimName: a}}}]
  bad: [{}]
- spec: '{archive: {store: {url: "file:///a", claimName: a}}, standby: {store: {url: "file:///a", claimName: $}}}'
  says: a new prefix
  good: [b]
  bad: [a]
- spec: '{bootstrap: {recovery: {archive: {store: {url: "file:///a", claimName: a}, time: $}}}}'
  says: after 1970
  good: ["2026-12-24T09:41:07.5+01:00"]
  bad: ["1969-01-01T00:00:00Z"]
- spec: '{shovels: {allow: [$]}}'
  says: with its ports
  good: ["*", "*.mq.example.com:5671", "10.8.0.0/16:5672-5675", "[fd00::/8]:*"]
  bad: ["amqp://a", "a:70000", "a:0", "fd00::1", 10.0.0.0/33]
- spec: '{shovels: {secretNames: [$]}}'
  says: admin API
  good: [other-tls]
  bad: [it-tls, it-ca]
- spec: '{topology: {selectedNamespaces: {vhostPrefix: a, selector: {matchExpressions: [{key: a, <<: $}]}}}}'
  says: each operator
  good: [{operator: Exists}, {operator: In, values: [b]}]
  bad: [{operator: In}, {operator: Equals, values: [b]}]
- spec: '{maintenance: {timeZone: $, windows: [{schedule: "@daily", duration: 1h30m}]}}'
  says: IANA
  good: [Europe/Berlin, UTC]
  bad: [Mars/Olympus, "+01:00", Local]
- spec: '{maintenance: {windows: [{schedule: $, duration: 4h}]}}'
  says: must be minute
  good: ["0 2 * * SUN"]
  bad: [sundays, "0 0 2 * * *"]

MessageQueueBackupSchedule:
- spec: '{schedule: $}'
  says: must be minute|never comes
  good: ["*/15 0-6,22 1-31/2 JAN-mar Mon-Fri", "0 3 L * ?", "0 3 15W * *", "0 3 * * 5#2", "0 3 29 2 *", "0 3 30 2 1"]
  bad: ["60 3 * * *", "0 24 * * *", "0 3 0 * *", "0 3 * 13 *", "0 3 * * 8", "*/0 * * * *", "0 3 30 2 *"]
- spec: '{schedule: "@daily", timeZone: $}'
  says: IANA
  good: [America/Argentina/Buenos_Aires]
  bad: [Berlin]

MessageQueueBackup:
- spec: '{cluster: {name: $}}'
  says: without a namespace
  good: [orders-1]
  bad: [shop/orders, Orders]

Vhost:
- spec: '{name: $}'
  says: reserved
  good: [canary]
  bad: [amq.canary]

User:
- spec: '{secretTemplate: $}'
  says: write each key|label value
  good: [{annotations: {a: b c}}]
  bad: [{annotations: {a b: c}}, {labels: {a: b c}}]

Queue:
- spec: '{name: a, <<: $}'
  says: needs 'durable
  good: [{autoDelete: true}, {type: quorum, durable: true, autoDelete: true}]
  bad: [{type: quorum}, {type: stream, durable: true, autoDelete: true}]
- spec: '{name: $}'
  says: reserved
  good: [amqp.orders]
  bad: [amq.orders]

Exchange:
- spec: '{name: $}'
  says: reserved
  good: [amq.direct]
  bad: [amq.mine]
- spec: '{name: a, type: $}'
  says: must be direct
  good: [topic, x-random]
  bad: [Topic, consistent-hash]

Binding:
- spec: '{source: $, destination: a, destinationType: queue}'
  says: default exchange
  good: [amq.topic]
  bad: [amq.default]

Permission:
- spec: '{user: a, vhost: /, permissions: {read: $}}'
  says: not a wildcard
  good: [".*", "", "^(?!amq)"]
  bad: ["*"]

Policy:
- spec: '{name: a, definition: {max-length: 1}, pattern: $}'
  says: not a wildcard
  good: [^orders]
  bad: ["*.orders"]

Shovel:
- spec: '{name: a, uriSecret: {name: a}, <<: $}'
  says: srcQueue or|destQueue or
  good: [{srcQueue: a, srcExchange: ""}, {srcExchange: a, destQueue: b}]
  bad: [{}, {srcQueue: a, srcExchange: b}, {srcQueue: a, destQueue: b, destExchange: c}]
