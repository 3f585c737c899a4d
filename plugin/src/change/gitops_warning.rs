//! Warns if Argo CD or Flux manages an object, and would undo the plugin's change to that object.

use kube::api::ObjectMeta;

struct Tool {
    name: &'static str,
    /// The beginnings of its field managers' names.
    managers: &'static [&'static str],
    /// Labels or annotations that it puts on the objects that it applies.
    marks: &'static [&'static str],
    pause: &'static str,
}

const TOOLS: [Tool; 2] = [
    Tool {
        name: "Argo CD",
        managers: &["argocd"],
        marks: &["argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"],
        pause: "turn off the application's automated sync",
    },
    Tool {
        name: "Flux",
        managers: &["kustomize-controller", "helm-controller"],
        marks: &["kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"],
        pause: "suspend it with `flux suspend`",
    },
];

/// A warning if one of the tools owns the field with this path, or applies its object.
pub fn warning(object: &ObjectMeta, path: &[&str]) -> Option<String> {
    let pointer: String = path.iter().map(|name| format!("/f:{name}")).collect();
    let entries = |tool: &'static Tool| {
        let is_own = |manager: &str| tool.managers.iter().any(|start| manager.starts_with(start));
        object.managed_fields.iter().flatten().filter(move |entry| entry.manager.as_deref().is_some_and(is_own))
    };
    let owns =
        |tool| entries(tool).any(|entry| entry.fields_v1.as_ref().is_some_and(|it| it.0.pointer(&pointer).is_some()));
    let keys = || object.labels.iter().chain(&object.annotations).flat_map(|map| map.keys());
    let applies = |tool| entries(tool).next().is_some() || keys().any(|key| tool.marks.contains(&key.as_str()));
    let (tools, field): (&'static [Tool], _) = (&TOOLS, path.join("."));
    let (tool, finding) = match tools.iter().find(|tool| owns(tool)) {
        Some(tool) => (tool, format!("owns {field}, and sets it back at its next sync")),
        None => (tools.iter().find(|tool| applies(tool))?, format!("applies this object, and may set {field} back")),
    };
    Some(format!("{} {finding}. Make the change in Git (--dry-run prints it), or {}.", tool.name, tool.pause))
}
