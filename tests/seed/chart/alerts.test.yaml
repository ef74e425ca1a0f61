# For `promtool test rules`. Each cluster has one problem, or something that only looks like one.
rule_files: [alerts.yaml]
tests:
- interval: 1m
  input_series:
  - {series: 'seedbed_leader{JOB,pod="a"}', values: 1x60}
  - {series: 'seedbed_leader{JOB,pod="b"}', values: 0x60}

  - {series: 'seedbed_etcd_wanted_voters{JOB,namespace="team",name="whole"}', values: 3x60}
  - {series: 'seedbed_etcd_healthy_voters{JOB,namespace="team",name="whole"}', values: 3x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="whole",type="QuorumHealthy",status="True"}', values: 1x60}
  - {series: 'seedbed_etcd_wanted_voters{JOB,namespace="team",name="reboots"}', values: 3x60}
  - {series: 'seedbed_etcd_healthy_voters{JOB,namespace="team",name="reboots"}', values: 2x3 3x56}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="reboots",type="QuorumHealthy",status="True"}', values: 1x60}
  - {series: 'seedbed_etcd_wanted_voters{JOB,namespace="team",name="unbooted"}', values: 3x60}
  - {series: 'seedbed_etcd_healthy_voters{JOB,namespace="team",name="unbooted"}', values: 0x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="unbooted",type="QuorumHealthy",status="False",reason="AwaitingMachines"}', values: 1x60}
  - {series: 'seedbed_etcd_wanted_voters{JOB,namespace="team",name="member"}', values: 3x60}
  - {series: 'seedbed_etcd_healthy_voters{JOB,namespace="team",name="member"}', values: 2x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="member",type="QuorumHealthy",status="True"}', values: 1x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="quorum",type="QuorumHealthy",status="False",reason="QuorumLost"}', values: 1x60}
  - {series: 'seedbed_object_condition{job="another",namespace="team",name="foreign",type="QuorumHealthy",status="False",reason="QuorumLost"}', values: 1x60}
  - {series: 'seedbed_object_condition{JOB,kind="EtcdCluster",namespace="team",name="full",type="EtcdHealthy",status="False",reason="DatabaseFull"}', values: 1x60}

  - {series: 'seedbed_etcd_database_size_bytes{JOB,namespace="team",name="whole"}', values: 84x60}
  - {series: 'seedbed_etcd_database_quota_bytes{JOB,namespace="team",name="whole"}', values: 100x60}
  - {series: 'seedbed_etcd_database_size_bytes{JOB,namespace="team",name="filling"}', values: 86x60}
  - {series: 'seedbed_etcd_database_quota_bytes{JOB,namespace="team",name="filling"}', values: 100x60}

  - {series: 'seedbed_object_condition{JOB,namespace="team",name="api",type="Available",status="False",reason="NoApiServer"}', values: 1x60}
  - {series: 'seedbed_object_rollout_phase{JOB,namespace="team",name="whole",phase="Rolling"}', values: 1x60}
  - {series: 'seedbed_object_rollout_phase{JOB,namespace="team",name="rollout",phase="Failed"}', values: 1x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="rollout",type="Stalled",status="True",reason="RolloutFailed"}', values: 1x60}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="spec",type="Stalled",status="True",reason="InvalidSpec"}', values: 1x60}

  # 15 and 13 days, 366 and 364 days.
  - {series: 'seedbed_object_cert_not_after_seconds{JOB,namespace="team",name="whole"}', values: 1296000x60}
  - {series: 'seedbed_object_cert_not_after_seconds{JOB,namespace="team",name="leaf"}', values: 1123200x60}
  - {series: 'seedbed_object_ca_not_after_seconds{JOB,namespace="team",name="whole"}', values: 31622400x60}
  - {series: 'seedbed_object_ca_not_after_seconds{JOB,namespace="team",name="ca"}', values: 31449600x60}

  - {series: 'seedbed_object_condition{JOB,kind="EtcdCluster",namespace="team",name="whole",type="BackedUp",status="True"}', values: 1x60}
  # Neither another reason nor another leader begins the wait anew.
  - {series: 'seedbed_object_condition{JOB,pod="a",kind="EtcdCluster",namespace="team",name="backup",type="BackedUp",status="False",reason="BackupFailed"}', values: 1x19 stale}
  - {series: 'seedbed_object_condition{JOB,pod="b",kind="EtcdCluster",namespace="team",name="backup",type="BackedUp",status="False",reason="BackupOverdue"}', values: _x20 1x40}
  - {series: 'seedbed_object_condition{JOB,namespace="team",name="agent",type="AgentsConnected",status="False"}', values: 1x60}
  - {series: 'seedbed_object_reconcile_failed{JOB,namespace="team",name="whole"}', values: 0x60}
  - {series: 'seedbed_object_reconcile_failed{JOB,namespace="team",name="failing"}', values: 1x60}
  alert_rule_test:
  - eval_time: 5m
    alertname: SeedbedEtcdMemberLost
    exp_alerts:
    - exp_labels: {namespace: team, name: member, severity: warning}
      exp_annotations:
        summary: team/member has fewer healthy etcd members than it should
        runbook_url: https://github.com/seedbed/seedbed/blob/main/docs/monitoring.md#seedbedetcdmemberlost
  promql_expr_test:
  - eval_time: 3m
    expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    exp_samples:
    - {labels: '{alertname="SeedbedEtcdQuorumLost",name="quorum"}', value: 1}
    - {labels: '{alertname="SeedbedRolloutFailed",name="rollout"}', value: 1}
  - eval_time: 31m
    expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    exp_samples:
    - {labels: '{alertname="SeedbedEtcdMemberLost",name="member"}', value: 1}
    - {labels: '{alertname="SeedbedEtcdQuorumLost",name="quorum"}', value: 1}
    - {labels: '{alertname="SeedbedEtcdHalted",name="full"}', value: 1}
    - {labels: '{alertname="SeedbedEtcdDatabaseFilling",name="filling"}', value: 1}
    - {labels: '{alertname="SeedbedAPIDown",name="api"}', value: 1}
    - {labels: '{alertname="SeedbedRolloutFailed",name="rollout"}', value: 1}
    - {labels: '{alertname="SeedbedStalled",name="spec"}', value: 1}
    - {labels: '{alertname="SeedbedCertificateExpiring",name="leaf"}', value: 1}
    - {labels: '{alertname="SeedbedCAExpiring",name="ca"}', value: 1}
    - {labels: '{alertname="SeedbedBackupStale",name="backup"}', value: 1}
    - {labels: '{alertname="SeedbedAgentSilent",name="agent"}', value: 1}
    - {labels: '{alertname="SeedbedReconcileFailing",name="failing"}', value: 1}

# A finding that two objects share alerts once, and a planned change does not alert.
- interval: 1m
  input_series:
  - {series: 'seedbed_leader{JOB,pod="a"}', values: 1x60}
  - {series: 'seedbed_object_health{JOB,kind="ControlPlane",namespace="team",name="prod",health="Critical"}', values: 1x60}
  - {series: 'seedbed_object_finding{JOB,kind="ControlPlane",namespace="team",name="prod",reason="LostQuorum",severity="Critical"}', values: 1x60}
  - {series: 'seedbed_object_finding{JOB,kind="EtcdCluster",namespace="team",name="prod",reason="LostQuorum",severity="Critical"}', values: 1x60}
  - {series: 'seedbed_object_finding{JOB,kind="EtcdCluster",namespace="team",name="state",reason="MemberDown",severity="Warning",machine="e-1"}', values: 1x60}
  - {series: 'seedbed_object_finding{JOB,kind="ControlPlane",namespace="team",name="edge",reason="RollingOut",severity="Progressing"}', values: 1x60}
  promql_expr_test:
  - eval_time: 16m
    expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    exp_samples:
    - {labels: '{alertname="SeedbedFindingCritical",name="prod"}', value: 1}
    - {labels: '{alertname="SeedbedFindingWarning",name="state"}', value: 1}

# The leader stops after five minutes, and the other replica does not take over.
- interval: 1m
  input_series:
  - {series: 'seedbed_leader{JOB,pod="a"}', values: 1x4 stale}
  - {series: 'seedbed_leader{JOB,pod="b"}', values: 0x60}
  promql_expr_test:
  - eval_time: 9m
    expr: ALERTS{alertstate="firing"}
  - eval_time: 10m
    expr: count by (alertname) (ALERTS{alertstate="firing"})
    exp_samples:
    - {labels: '{alertname="SeedbedOperatorAbsent"}', value: 1}
