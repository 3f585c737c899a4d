apiVersion: v1
kind: ServiceAccount
metadata: {name: checkout}
---
apiVersion: holdfast.dev/v1beta1
kind: User
metadata: {name: checkout}
spec:
  cluster: {name: orders}
  serviceAccountName: checkout
---
apiVersion: holdfast.dev/v1beta1
kind: Permission
metadata: {name: checkout}
spec:
  cluster: {name: orders}
  vhost: /
  userReference: {name: checkout}
  permissions: {configure: ^orders$, write: ^amq\.default$}
---
apiVersion: v1
kind: Pod
metadata: {name: checkout}
spec:
  serviceAccountName: checkout
  containers:
  - name: checkout
    image: registry.example/checkout:1
    env:
    - {name: AMQP_URI, value: "amqp://orders:5672"}
    - {name: TOKEN_FILE, value: /var/run/secrets/holdfast/token}
    volumeMounts:
    - {name: holdfast, mountPath: /var/run/secrets/holdfast, readOnly: true}
  volumes:
  - name: holdfast
    projected:
      sources:
      # The audience has the namespace and the name of the cluster.
      - serviceAccountToken: {path: token, audience: "holdfast:shop/orders", expirationSeconds: 600}
