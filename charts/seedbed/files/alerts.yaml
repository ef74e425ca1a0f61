# A rule file of Prometheus. The chart puts the job of its PodMonitor in place of "seedbed".
groups:
- name: seedbed
  rules:
  # A ControlPlane repeats the findings of its pools and of its own etcd.
  - alert: SeedbedFindingCritical
    expr: max by (kind, namespace, name, reason, machine) (seedbed_object_finding{job="seedbed", kind="ControlPlane", severity="Critical"} or (seedbed_object_finding{job="seedbed", kind="EtcdCluster", severity="Critical"} unless on (namespace, name) seedbed_object_health{job="seedbed", kind="ControlPlane"}))
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has the finding {{ $labels.reason }} {{ $labels.machine }}'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedfindingcritical
  - alert: SeedbedFindingWarning
    expr: max by (kind, namespace, name, reason, machine) (seedbed_object_finding{job="seedbed", kind="ControlPlane", severity="Warning"} or (seedbed_object_finding{job="seedbed", kind="EtcdCluster", severity="Warning"} unless on (namespace, name) seedbed_object_health{job="seedbed", kind="ControlPlane"}))
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has the finding {{ $labels.reason }} {{ $labels.machine }}'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedfindingwarning
  - alert: SeedbedEtcdMemberLost
    expr: max by (namespace, name) (seedbed_etcd_healthy_voters{job="seedbed"}) < max by (namespace, name) (seedbed_etcd_wanted_voters{job="seedbed"}) and max by (namespace, name) (seedbed_object_condition{job="seedbed", type="QuorumHealthy", status="True"})
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has fewer healthy etcd members than it should'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedetcdmemberlost
  - alert: SeedbedEtcdQuorumLost
    expr: max by (namespace, name) (seedbed_object_condition{job="seedbed", type="QuorumHealthy", reason="QuorumLost"})
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has lost the quorum of etcd'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedetcdquorumlost
  - alert: SeedbedEtcdHalted
    expr: max by (namespace, name) (seedbed_object_condition{job="seedbed", kind="EtcdCluster", reason=~"DatabaseFull|DataCorrupt|SplitBrain|IdentityMismatch|RolledBack|FoundingHalted"})
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has an etcd that takes no writes, or whose members are frozen'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedetcdhalted
  - alert: SeedbedEtcdDatabaseFilling
    expr: max by (namespace, name) (seedbed_etcd_database_size_bytes{job="seedbed"}) / max by (namespace, name) (seedbed_etcd_database_quota_bytes{job="seedbed"}) > 0.85
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has used 85% of the quota of etcd'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedetcddatabasefilling
  - alert: SeedbedAPIDown
    expr: max by (namespace, name) (seedbed_object_condition{job="seedbed", type="Available", reason="NoApiServer"})
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has no API server that answers'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedapidown
  - alert: SeedbedRolloutFailed
    expr: max by (kind, namespace, name) (seedbed_object_rollout_phase{job="seedbed", phase="Failed"})
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has a failed rollout'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedrolloutfailed
  - alert: SeedbedStalled
    expr: max by (kind, namespace, name) (seedbed_object_condition{job="seedbed", type="Stalled", status="True", reason!="RolloutFailed"})
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} waits for a person'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedstalled
  - alert: SeedbedCertificateExpiring
    expr: max by (kind, namespace, name) (seedbed_object_cert_not_after_seconds{job="seedbed"}) - time() < 14 * 86400
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has a certificate that expires within 14 days'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedcertificateexpiring
  - alert: SeedbedCAExpiring
    expr: max by (kind, namespace, name) (seedbed_object_ca_not_after_seconds{job="seedbed"}) - time() < 365 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has a CA that expires within a year'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedcaexpiring
  - alert: SeedbedBackupStale
    expr: max by (namespace, name) (seedbed_object_condition{job="seedbed", kind="EtcdCluster", type="BackedUp", status!="True"})
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has no backup as recent as its schedule wants'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedbackupstale
  - alert: SeedbedAgentSilent
    expr: max by (kind, namespace, name) (seedbed_object_condition{job="seedbed", type="AgentsConnected", status="False"})
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} has an agent that does not answer'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedagentsilent
  - alert: SeedbedReconcileFailing
    expr: max by (kind, namespace, name) (seedbed_object_reconcile_failed{job="seedbed"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.namespace }}/{{ $labels.name }} cannot be reconciled'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedreconcilefailing
  - alert: SeedbedOperatorAbsent
    expr: absent(seedbed_leader{job="seedbed"} == 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'No replica of the Seedbed operator leads'
      runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedoperatorabsent
