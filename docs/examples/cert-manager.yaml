# cert-manager issues and renews the certificate that clients of the cluster `orders` see. Change the issuer, and the namespace `shop` in the names, to yours.
# The issuer must be one for internal names, such as a CA or Vault. Its `ca.crt` reaches applications in the Secret `orders-default-user`.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: orders-clients
  # Argo CD then waits for the Secret before it creates the cluster.
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  # Not `orders-tls` or `orders-ca`: those are the operator's, for the links between members.
  secretName: orders-clients
  issuerRef: {group: cert-manager.io, kind: ClusterIssuer, name: internal}
  # The first is `host` of the connection Secret. Add `listeners.advertisedAddress` and `orders-management.shop.svc` if you use them.
  dnsNames: [orders.shop.svc, orders.shop.svc.cluster.local, orders.shop, orders]
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
---
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  listeners:
    amqp: {enabled: false}
    clientTLS: {secretName: orders-clients}
    # Otherwise each client certificate of that issuer could log in as the user that it names, if that user has no password.
    certificateLogin: {mode: "Off"}
