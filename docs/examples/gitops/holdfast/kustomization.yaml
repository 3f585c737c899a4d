# A component for each folder that has Holdfast's kinds. See docs/gitops.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
- name-references.yaml
patches:
# Argo CD prunes a renamed route or queue only after its successor is healthy. Users and permissions do not wait.
- target:
    group: holdfast.dev
    kind: Vhost|Exchange|Queue|SuperStream|Topic|Binding|Policy|OperatorPolicy
    annotationSelector: "!argocd.argoproj.io/sync-options"
  patch: |
    kind: Any
    metadata:
      name: any
      annotations:
        argocd.argoproj.io/sync-options: PruneLast=true,Delete=false
# Deleting or renaming an Argo CD Application deletes nothing. An object's own sync options stay.
- target: {annotationSelector: "!argocd.argoproj.io/sync-options"}
  patch: |
    kind: Any
    metadata:
      name: any
      annotations: {argocd.argoproj.io/sync-options: Delete=false}
# These hold data, or would run again if they were created again, so no commit prunes them.
- target: {kind: "MessageQueue(Cluster|Backup|Restore|Recovery)|Namespace"}
  patch: |
    kind: Any
    metadata:
      name: any
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kustomize.toolkit.fluxcd.io/prune: disabled
