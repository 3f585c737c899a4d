# kubectl patch -n argocd configmap argocd-cm --patch-file argo-cd-health.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm}
data:
  resource.customizations.health.holdfast.dev_MessageQueueCluster: &holdfast |
    if obj.kind == "MessageQueueBackup" and (obj.metadata.labels or {})["holdfast.dev/backup-schedule"] then
      return {status = "Healthy", message = "its schedule reports failures"}
    end
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "the operator has not seen this spec yet"}
    end
    -- The first match counts: condition, status, reason (nil for any), health.
    -- Nothing is Suspended, because that blocks a sync wave, and so the commit that would resume it.
    local rules = {
      {"Stalled", "True", nil, "Degraded"},
      {"Degraded", "True", nil, "Degraded"},
      {"Paused", "True", nil, "Healthy"},
      {"Dormant", "True", nil, "Healthy"},
      {"Ready", "True", nil, "Healthy"},
      {"Ready", "False", "WaitingForHandOver", "Healthy"},
      {"Ready", "False", "WaitingForMaintenance", "Healthy"},
      {"Ready", "False", "NothingToRecover", "Degraded"},
      {"Ready", "False", nil, obj.kind == "MessageQueueBackupSchedule" and "Degraded" or "Progressing"},
    }
    local function find(name, status, reason)
      for _, it in ipairs(obj.status.conditions or {}) do
        if it.type == name and it.status == status and (reason == nil or it.reason == reason) then
          return it
        end
      end
    end
    -- A failed backup is only shown, because Degraded would stop every later sync. A hook is meant to stop its own.
    local is_hook = (obj.metadata.annotations or {})["argocd.argoproj.io/hook"]
    if obj.kind == "MessageQueueBackup" and not is_hook and not find("Reconciling", "True") then
      table.insert(rules, 1, {"Ready", "False", nil, "Healthy"})
    elseif find("Ready", "True", "Scheduled") then
      table.insert(rules, 1, {"BackupHealthy", "False", nil, "Healthy"})
      table.insert(rules, 2, {"BackupVerified", "False", nil, "Healthy"})
    end
    for _, rule in ipairs(rules) do
      local found = find(rule[1], rule[2], rule[3])
      if found then
        return {status = rule[4], message = found.message}
      end
    end
    return {status = "Progressing", message = "its state is not known yet"}
  resource.customizations.health.holdfast.dev_MessageQueueBackup: *holdfast
  resource.customizations.health.holdfast.dev_MessageQueueBackupSchedule: *holdfast
  resource.customizations.health.holdfast.dev_MessageQueueRestore: *holdfast
  resource.customizations.health.holdfast.dev_MessageQueueRecovery: *holdfast
  resource.customizations.health.holdfast.dev_Vhost: *holdfast
  resource.customizations.health.holdfast.dev_User: *holdfast
  resource.customizations.health.holdfast.dev_Permission: *holdfast
  resource.customizations.health.holdfast.dev_TopicPermission: *holdfast
  resource.customizations.health.holdfast.dev_Queue: *holdfast
  resource.customizations.health.holdfast.dev_Exchange: *holdfast
  resource.customizations.health.holdfast.dev_Binding: *holdfast
  resource.customizations.health.holdfast.dev_Policy: *holdfast
  resource.customizations.health.holdfast.dev_OperatorPolicy: *holdfast
  resource.customizations.health.holdfast.dev_Shovel: *holdfast
  resource.customizations.health.holdfast.dev_Federation: *holdfast
  resource.customizations.health.holdfast.dev_SuperStream: *holdfast
  resource.customizations.health.holdfast.dev_Topic: *holdfast
