# Clients connect only over TLS, see a certificate of your own, and may log in with theirs. Create the Secrets first:
#   kubectl create secret generic orders-clients --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#   kubectl create secret generic orders-logins --from-file=ca.crt=authority-of-clients.crt
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  listeners:
    amqp: {enabled: false}
    advertisedAddress: mq.example.com
    clientTLS: {secretName: orders-clients}
    certificateLogin: {mode: Optional, secretName: orders-logins}
