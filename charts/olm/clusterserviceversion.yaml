{{- /* release/olm-bundle renders this as a template of the chart, so the Deployment, roles and descriptions have one source. */}}
{{- $objects := dict }}
{{- range $file := list "deployment" "rbac" }}
{{- range include (printf "%s/%s.yaml" $.Template.BasePath $file) $ | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $_ := set $objects (printf "%s/%s" $object.kind $object.metadata.name) $object }}
{{- end }}
{{- end }}
{{- $deployment := index $objects "Deployment/holdfast" }}
{{- $container := first $deployment.spec.template.spec.containers }}
{{- $targets := dict "fieldRef" (dict "fieldPath" "metadata.annotations['olm.targetNamespaces']") }}
{{- $_ := set $container "env" (append $container.env (dict "name" "WATCH_NAMESPACE" "valueFrom" $targets)) }}
{{- $hub := .Chart.Annotations }}
apiVersion: operators.coreos.com/v1alpha1
kind: ClusterServiceVersion
metadata:
  name: holdfast.v{{ .Chart.Version }}
  annotations:
    alm-examples: {{ index $hub "artifacthub.io/crdsExamples" | fromYamlArray | toJson | quote }}
    capabilities: {{ index $hub "artifacthub.io/operatorCapabilities" }}
    categories: Streaming & Messaging
    containerImage: {{ $container.image }}
    description: {{ quote .Chart.Description }}
    olm.skipRange: "<{{ .Chart.Version }}"
    operatorframework.io/suggested-namespace: {{ .Release.Namespace }}
spec:
  displayName: Holdfast
  description: {{ .Files.Get "README.md" | splitList "\n## " | first | trimPrefix "# Holdfast" | trim | quote }}
  version: {{ .Chart.Version }}
  maturity: beta
  minKubeVersion: {{ regexFind "[0-9.]+" .Chart.KubeVersion }}
  keywords: {{ toJson .Chart.Keywords }}
  provider: {name: Holdfast}
  icon:
  - {mediatype: image/svg+xml, base64data: {{ .Files.Get "icon.svg" | b64enc | quote }}}
  relatedImages:
  {{- range $name, $image := .Values.defaultImages }}
  - {name: {{ $name }}, image: {{ quote $image }}}
  {{- end }}
  installModes:
  {{- range list "OwnNamespace" "SingleNamespace" "MultiNamespace" "AllNamespaces" }}
  - {type: {{ . }}, supported: true}
  {{- end }}
  customresourcedefinitions:
    owned:
    {{- range index $hub "artifacthub.io/crds" | fromYamlArray }}
    - {{ toJson . }}
    - {{ toJson (set . "version" "v1alpha1") }}
    {{- end }}
  install:
    strategy: deployment
    spec:
      deployments:
      - name: holdfast
        spec: {{- toYaml $deployment.spec | nindent 10 }}
      # OLM grants these in the operator's namespace, and in those that it watches.
      permissions:
      - serviceAccountName: holdfast
        rules: {{- concat (index $objects "ClusterRole/holdfast").rules (index $objects "Role/holdfast-election").rules | toYaml | nindent 8 }}
      clusterPermissions:
      - serviceAccountName: holdfast
        rules: {{- (index $objects "ClusterRole/holdfast-holdfast-system-facts").rules | toYaml | nindent 8 }}
