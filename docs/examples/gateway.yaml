# Kafka and MQTT clients reach the cluster `orders` through a Gateway, which passes TLS through. Change the class and the host names to yours.
# Kafka shares port 443 by SNI. MQTT gets a port of its own, since not every device sends SNI. Needs Gateway API 1.6.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueCluster
metadata: {name: orders}
spec:
  listeners:
    kafkaTLS: {enabled: true, advertisedAddress: kafka.example.com, advertisedPort: 443}
    mqtts: {enabled: true}
    additionalServices:
    - name: gateway
      listeners: [kafkaTLS, mqtts]
      hostnames: [kafka.example.com, mqtt.example.com]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: messaging}
spec:
  gatewayClassName: example
  listeners:
  - {name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}}
  - {name: mqtts, protocol: TCP, port: 8883}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: orders-kafka}
spec:
  parentRefs:
  - {name: messaging, sectionName: tls}
  hostnames: [kafka.example.com]
  rules:
  - backendRefs:
    - {name: orders-gateway, port: 9093}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: orders-mqtt}
spec:
  parentRefs:
  - {name: messaging, sectionName: mqtts}
  rules:
  - backendRefs:
    - {name: orders-gateway, port: 8883}
