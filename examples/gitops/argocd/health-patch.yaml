# A patch for ConfigMap argocd-cm.
data:
  resource.customizations: |
    seedbed.dev/*:
      health.lua: |
        local health = {status = "Progressing", message = "not reconciled yet"}
        if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
          return health
        end
        if obj.status.health == "Critical" and obj.status.findings ~= nil then
          return {status = "Degraded", message = obj.status.findings[1].message}
        end
        for _, condition in ipairs(obj.status.conditions or {}) do
          if condition.status == "True" and condition.type == "Stalled" then
            return {status = "Degraded", message = condition.message}
          elseif condition.status == "True" and condition.type == "Paused" then
            return {status = "Suspended", message = condition.message}
          elseif condition.type == "Ready" then
            health.status = condition.status == "True" and "Healthy" or "Progressing"
            health.message = condition.message
          end
        end
        return health
