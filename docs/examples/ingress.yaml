# The console and the management API of the cluster `orders`, behind an Ingress that ends TLS. Change the class and the host to yours, and create the Secret:
#   kubectl create secret tls orders-console --cert=tls.crt --key=tls.key
# An Ingress carries no AMQP: clients from outside use the load balancer. Its Service leaves the console out, which is then on `orders-management`.
# Without `exposeManagement: false`, the backend is the Service `orders`.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  listeners:
    advertisedAddress: mq.example.com
    service:
      type: LoadBalancer
      exposeManagement: false
      loadBalancerSourceRanges: [203.0.113.0/24]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: orders-console}
spec:
  ingressClassName: traefik
  tls:
  - hosts: [console.mq.example.com]
    secretName: orders-console
  rules:
  - host: console.mq.example.com
    http:
      paths:
      # The controller must pass `%2F` on as it is: that is the virtual host `/` in the API's paths.
      - path: /
        pathType: Prefix
        backend:
          service:
            name: orders-management
            port: {name: management}
