# Argo CD health checks for LeaderWorkerSets and DisaggregatedSets. Install them with:
# kubectl patch configmap argocd-cm -n argocd --patch-file config/argo-cd/health.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.leaderworkerset.x-k8s.io_LeaderWorkerSet: &health |
    local health = {status = "Progressing", message = "Waiting for the manager"}
    local status = obj.status or {}
    for _, condition in ipairs(status.conditions or {}) do
      if condition.type == "Stalled" and condition.status == "True" and condition.observedGeneration == obj.metadata.generation then
        return {status = "Degraded", message = condition.message}
      end
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    for _, condition in ipairs(status.conditions or {}) do
      if condition.status == "True" then
        if condition.type == "Degraded" then
          return {status = "Degraded", message = condition.message}
        elseif condition.type == "Available" then
          health = {status = "Healthy", message = condition.message}
        elseif condition.type == "Progressing" then
          health.message = condition.message
        elseif condition.type == "Reconciling" and condition.reason == "RolloutPaused" then
          health = {status = "Suspended", message = condition.message}
        end
      end
    end
    return health
  resource.customizations.health.disaggregatedset.x-k8s.io_DisaggregatedSet: *health
