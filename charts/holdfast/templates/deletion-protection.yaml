{{- if (.Values.deletionProtection).enabled }}
{{- $name := printf "%s-%s-deletion-protection" (include "holdfast.fullname" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [holdfast.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [messagequeueclusters, messagequeuebackups]
  validations:
  # Any other value protects, so that a typo does not lift the protection.
  - expression: oldObject.metadata.?annotations[?'holdfast.dev/deletion-protection'].orValue('false') == 'false'
    reason: Forbidden
    messageExpression: >-
      'it is protected against deletion; to lift that, remove the annotation in Git, or run: kubectl annotate -n '
      + request.namespace + ' ' + request.resource.resource + ' ' + oldObject.metadata.name
      + ' holdfast.dev/deletion-protection-'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- with include "holdfast.watched" $ }}
  matchResources:
    namespaceSelector:
      {{- if contains "," . }}
      matchExpressions:
      - {key: kubernetes.io/metadata.name, operator: In, values: {{ splitList "," . | toJson }}}
      {{- else }}
      matchLabels: {kubernetes.io/metadata.name: {{ . | quote }}}
      {{- end }}
  {{- end }}
{{- end }}
