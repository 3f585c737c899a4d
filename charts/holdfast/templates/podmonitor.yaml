{{- with (.Values.monitoring).podMonitor }}
{{- if .enabled }}
{{- $labels := include "holdfast.monitoringLabels" (dict "root" $ "given" .labels) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "holdfast.fullname" $ }}-brokers
  namespace: {{ .namespace | default $.Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  namespaceSelector:
    {{- with include "holdfast.watched" $ }}
    matchNames: {{ splitList "," . | toJson }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
      app.kubernetes.io/component: broker
      app.kubernetes.io/managed-by: holdfast-operator
  podMetricsEndpoints:
  - port: http
    path: /metrics
    interval: {{ .interval }}
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], targetLabel: messagequeuecluster}
    # A member keeps its series when its pod gets another address, so that no increase of a counter is missed.
    - {sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance}
  {{- if (.perObject).enabled }}
  - port: http
    path: /metrics/detailed
    params:
      family: {{ required "monitoring.podMonitor.perObject.families is not set" .perObject.families | toJson }}
      {{- with .perObject.vhosts }}
      vhost: {{ toJson . }}
      {{- end }}
    interval: {{ .interval }}
    # This target's `up` must not have the label messagequeuecluster, or a slow scrape would count as a member that is down.
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], targetLabel: objects_of}
    - {sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance}
    metricRelabelings:
    - {sourceLabels: [objects_of], targetLabel: messagequeuecluster}
    - {action: labeldrop, regex: objects_of}
    # The first endpoint has these already.
    - {action: drop, sourceLabels: [__name__], regex: rabbitmq_(build|identity)_info}
  {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "holdfast.fullname" $ }}-operator
  namespace: {{ .namespace | default $.Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  namespaceSelector:
    matchNames: [{{ $.Release.Namespace | quote }}]
  selector:
    matchLabels: {{- include "holdfast.selector" $ | nindent 6 }}
  podMetricsEndpoints:
  - port: http
    path: /metrics
    interval: {{ .interval }}
    # The series of clusters and backups have their own label `namespace`, which must stay.
    honorLabels: true
{{- end }}
{{- end }}
