{{/* A rule for the peers of one value. Without peers there is no rule, because an empty `from` admits everybody. */}}
{{- define "holdfast.admits" -}}
{{- $hint := printf "networkPolicy.%s is not set: write a list, or upgrade with --reset-then-reuse-values" .name -}}
{{- with required $hint (index .values .name) }}
- from: {{- toYaml . | nindent 2 }}
  ports:
  {{- range $.ports }}
  - {port: {{ . }}, protocol: TCP}
  {{- end }}
{{- end }}
{{- end -}}

{{/*
The listed namespaces that an upgrade finds missing or terminating, with spaces between them. `lookup` finds nothing
without an API server, and whoever installs for one namespace may be unable to read others.
*/}}
{{- define "holdfast.deletedNamespaces" -}}
{{- if and (.Values.networkPolicy).enabled .Release.IsUpgrade (not (include "holdfast.watched" $)) (lookup "v1" "Namespace" "" .Release.Namespace) -}}
{{- range .Values.networkPolicy.namespaces -}}
{{- if ne (dig "status" "phase" "" (lookup "v1" "Namespace" "" .)) "Active" }} {{ . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- if (.Values.networkPolicy).enabled }}
{{- $values := .Values.networkPolicy }}
{{- $namespaces := $values.namespaces | default (compact (splitList "," (include "holdfast.watched" $))) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "holdfast.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  {{- with include "holdfast.admits" (dict "values" $values "name" "metrics" "ports" (list 8080)) }}
  ingress: {{- trim . | nindent 2 }}
  {{- end }}
{{- range include "holdfast.deletedNamespaces" . | splitList " " }}
{{- $namespaces = without $namespaces . }}
{{- end }}
{{- range $namespaces }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "holdfast.fullname" $ }}-{{ $.Release.Namespace }}-brokers
  namespace: {{ . | quote }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: holdfast, app.kubernetes.io/component: broker}
  policyTypes: [Ingress]
  ingress: {{- include "holdfast.brokerIngress" $ }}
{{- end }}
{{- end }}

{{- /* Without a list of namespaces, the operator gives each cluster a policy. */}}
{{- define "holdfast.operatorMakesPolicies" }}
{{- if and (.Values.networkPolicy).enabled (not .Values.networkPolicy.namespaces) (not (include "holdfast.watched" $)) }}true{{ end }}
{{- end }}

{{- define "holdfast.brokerIngress" }}
  {{- $values := .Values.networkPolicy }}
  - from:
    - podSelector:
        matchLabels: {app.kubernetes.io/name: holdfast, app.kubernetes.io/component: broker}
    ports:
    - {port: 5680, protocol: TCP}
  - from:
    # Members, and the Jobs of restores and verifications.
    - podSelector:
        matchLabels: {app.kubernetes.io/name: holdfast, app.kubernetes.io/managed-by: holdfast-operator}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: {{ $.Release.Namespace | quote }}}
      podSelector:
        matchLabels: {{- include "holdfast.selector" $ | nindent 10 }}
    ports:
    - {port: 5690, protocol: TCP}
  {{- range $name, $ports := dict "clients" (list 5672 5671 9092 9093 61613 61614 15674 15673 1883 8883 15675 15676 61616 61617) "management" (list 15672 15671) "metrics" (list 15692) }}
  {{- with include "holdfast.admits" (dict "values" $values "name" $name "ports" $ports) }}
  {{- trim . | nindent 2 }}
  {{- end }}
  {{- end }}
{{- end }}
