{{- /*
Kubernetes deletes a namespace's contents in any order, and without its Role the operator cannot remove its finalizers.
This policy makes the Role and its binding go last. Unlike a finalizer on them, it needs no operator to end.
The operator's own namespace is left out, since its pods go at once.
*/}}
{{- $namespaces := without (compact (splitList "," (include "holdfast.watched" $))) .Release.Namespace }}
{{- $wanted := ternary .Values.rbac.protectRoles .Values.rbac.clusterFacts (kindIs "bool" .Values.rbac.protectRoles) }}
{{- if and .Values.rbac.create $wanted $namespaces }}
{{- $name := printf "%s-%s-role-protection" (include "holdfast.fullname" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [roles, rolebindings]
  matchConditions:
  # The namespace controller deletes collections. Helm, kubectl and GitOps tools delete by name, which always works.
  - name: collection
    expression: request.?name.orValue('') == ''
  variables:
  # The namespace controller reports here what its last attempt has left.
  - name: conditions
    expression: namespaceObject.status.?conditions.orValue([]).filter(it, it.status == 'True')
  # An attempt may cover only pods. One that this policy has failed covers all kinds.
  - name: isCounted
    expression: variables.conditions.exists(it, it.type == 'NamespaceDeletionContentFailure')
  - name: isNeeded
    expression: variables.conditions.exists(it, it.message.matches('holdfast[.]dev[ /]'))
  validations:
  - expression: namespaceObject.status.phase != 'Terminating' || (variables.isCounted && !variables.isNeeded)
    reason: Forbidden
    message: it is deleted automatically after the namespace's Holdfast resources, for which the operator needs it
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
      - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson $namespaces }}}
    objectSelector:
      matchLabels: {{- include "holdfast.selector" . | nindent 8 }}
{{- end }}
