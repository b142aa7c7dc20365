# Cases for `promtool test rules`. Each service has three replicas, and needs two.
rule_files: [../../../../docs/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      # The event loops of all replicas hang.
      - { series: 'up{job="smrcloud", service="hung", component="replica", replica="0"}', values: 1x20 }
      - { series: 'up{job="smrcloud", service="hung", component="replica", replica="1"}', values: 1x20 }
      - { series: 'smrcloud_responsive{job="smrcloud", service="hung", component="replica", replica="0"}', values: 0x20 }
      - { series: 'smrcloud_responsive{job="smrcloud", service="hung", component="replica", replica="1"}', values: 0x20 }
      # A replica that is starting exports none of its own metrics.
      - { series: 'up{job="smrcloud", service="starting", component="replica", replica="0"}', values: 1x20 }
      - { series: 'up{job="smrcloud", service="ended", component="replica", replica="0"}', values: 0x20 }
      - { series: 'up{job="smrcloud", service="few", component="replica", replica="0"}', values: 1x20 }
      - { series: 'smrcloud_ready{job="smrcloud", service="few", component="replica", replica="0"}', values: 1x20 }
      - { series: 'smrcloud_replicas_needed{job="smrcloud", service="few", component="replica", replica="0"}', values: 2x20 }
      # Only the supervisor has an endpoint.
      - { series: 'smrcloud_service_verdict{job="smrcloud", service="stopped", component="supervisor", verdict="stopped"}', values: 1x20 }
      # Two replicas serve, and the third one does not finish its start.
      - { series: 'up{job="smrcloud", service="serves", component="replica", replica="0"}', values: 1x20 }
      - { series: 'up{job="smrcloud", service="serves", component="replica", replica="1"}', values: 1x20 }
      - { series: 'up{job="smrcloud", service="serves", component="replica", replica="2"}', values: 1x20 }
      - { series: 'smrcloud_ready{job="smrcloud", service="serves", component="replica", replica="0"}', values: 1x20 }
      - { series: 'smrcloud_ready{job="smrcloud", service="serves", component="replica", replica="1"}', values: 1x20 }
      - { series: 'smrcloud_replicas_needed{job="smrcloud", service="serves", component="replica", replica="0"}', values: 2x20 }
      - { series: 'smrcloud_service_verdict{job="smrcloud", service="serves", component="supervisor", verdict="stopped"}', values: 0x20 }
    promql_expr_test:
      - expr: count by (service) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{service="hung"}', value: 1 }
          - { labels: '{service="starting"}', value: 1 }
          - { labels: '{service="ended"}', value: 1 }
          - { labels: '{service="few"}', value: 1 }
          - { labels: '{service="stopped"}', value: 1 }
      - expr: count by (service, replica) (ALERTS{alertname="SmrcloudReplicaNotReady", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{service="hung", replica="0"}', value: 1 }
          - { labels: '{service="hung", replica="1"}', value: 1 }
          - { labels: '{service="starting", replica="0"}', value: 1 }
          - { labels: '{service="serves", replica="2"}', value: 1 }
  - interval: 1m
    input_series:
      - { series: 'smrcloud_service_backup_overdue{job="smrcloud", service="overdue"}', values: 1x20 }
      - { series: 'smrcloud_service_backup_overdue{job="smrcloud", service="in-time"}', values: 0x20 }
      # A first attempt fails, and the next one succeeds.
      - { series: 'smrcloud_service_backup_overdue{job="smrcloud", service="retried"}', values: 0x4 1 1 0x13 }
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="SmrcloudBackupOverdue", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service="overdue"}', value: 1 }
  - interval: 1m
    input_series:
      - { series: 'smrcloud_service_archive_overdue{job="smrcloud", service="overdue"}', values: 1x20 }
      - { series: 'smrcloud_service_archive_overdue{job="smrcloud", service="restarted"}', values: 0x14 1 1 }
      - { series: 'smrcloud_service_archive_failing{job="smrcloud", service="failing"}', values: 1x20 }
      - { series: 'smrcloud_service_archive_failing{job="smrcloud", service="retried"}', values: 0x9 1x9 }
      - { series: 'smrcloud_service_archive_damaged{job="smrcloud", service="damaged"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname=~"SmrcloudArchive.*", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{service="overdue"}', value: 1 }
          - { labels: '{service="failing"}', value: 1 }
          - { labels: '{service="damaged"}', value: 1 }
  - interval: 1m
    input_series:
      # Only the link 0-2 and the lag of replica 1 last.
      - { series: 'smrcloud_service_link_broken{job="smrcloud", service="kv", replica="0", peer="1"}', values: 0x8 1 1 }
      - { series: 'smrcloud_service_link_broken{job="smrcloud", service="kv", replica="0", peer="2"}', values: 0x5 1x4 }
      - { series: 'smrcloud_service_replica_lagging{job="smrcloud", service="kv", replica="1"}', values: 0 0 1x4 0 1 1 1 }
      - { series: 'smrcloud_service_replica_lagging{job="smrcloud", service="kv", replica="2"}', values: 0x6 1 0 0 1 }
    promql_expr_test:
      - expr: count by (alertname, replica, peer) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SmrcloudLinkBroken", replica="0", peer="2"}', value: 1 }
          - { labels: '{alertname="SmrcloudReplicaLags", replica="1"}', value: 1 }
  - interval: 1m
    input_series:
      - { series: 'smrcloud_service_promise_remedy{job="smrcloud", service="full", promise="data", remedy="change_wish"}', values: 1x20 }
      # An old outage, and a replica that was restarted.
      - { series: 'smrcloud_service_promise_remedy{job="smrcloud", service="old", promise="back_within", remedy="wait"}', values: 1x20 }
      - { series: 'smrcloud_service_promise_remedy{job="smrcloud", service="brief", promise="survives_zone", remedy="restore_replicas"}', values: _x15 1x5 }
    promql_expr_test:
      - expr: count by (alertname, service, promise, remedy) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SmrcloudPromiseBroken", service="full", promise="data", remedy="change_wish"}', value: 1 }
  - interval: 1m
    input_series:
      # Without a supervisor: two replicas report one risk, and a single one reports two others.
      - { series: 'smrcloud_replicas{job="smrcloud", service="alone", replica="0"}', values: 3x20 }
      - { series: 'smrcloud_replicas_needed{job="smrcloud", service="alone", replica="0"}', values: 2x20 }
      - { series: 'smrcloud_risk{job="smrcloud", service="alone", replica="0", risk="states_differ"}', values: 1x20 }
      - { series: 'smrcloud_risk{job="smrcloud", service="alone", replica="1", risk="states_differ"}', values: 1x20 }
      - { series: 'smrcloud_risk{job="smrcloud", service="alone", replica="1", risk="time_ahead"}', values: 1x20 }
      - { series: 'smrcloud_risk{job="smrcloud", service="alone", replica="1", risk="disk_stalled"}', values: 1x20 }
      - { series: 'smrcloud_consumer_aside_events{job="smrcloud", service="alone", stream="due", consumer="pager"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="burst", risk="timers_overdue"}', values: 0x16 1x3 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="checkpoint_late", risk="checkpoint_late"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="execution_stalled", risk="execution_stalled"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="time_ahead", risk="time_ahead"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="disk_stalled", risk="disk_stalled"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="timers_overdue", risk="timers_overdue"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="timers_waiting", risk="timers_waiting"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="timers_parked", risk="timers_parked"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="stream_full", risk="stream_full"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="frequent_aborts", risk="frequent_aborts"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="verb_quarantined", risk="verb_quarantined"}', values: 1x20 }
      - { series: 'smrcloud_service_risk{job="smrcloud", service="verb_paused", risk="verb_paused"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SmrcloudStatesDiffer", service="alone"}', value: 1 }
          - { labels: '{alertname="SmrcloudDiskStalled", service="alone"}', value: 1 }
          - { labels: '{alertname="SmrcloudEventsSetAside", service="alone"}', value: 1 }
          - { labels: '{alertname="SmrcloudCheckpointLate", service="checkpoint_late"}', value: 1 }
          - { labels: '{alertname="SmrcloudExecutionStalled", service="execution_stalled"}', value: 1 }
          - { labels: '{alertname="SmrcloudTimeAhead", service="time_ahead"}', value: 1 }
          - { labels: '{alertname="SmrcloudDiskStalled", service="disk_stalled"}', value: 1 }
          - { labels: '{alertname="SmrcloudTimersOverdue", service="timers_overdue"}', value: 1 }
          - { labels: '{alertname="SmrcloudTimersWaiting", service="timers_waiting"}', value: 1 }
          - { labels: '{alertname="SmrcloudTimersParked", service="timers_parked"}', value: 1 }
          - { labels: '{alertname="SmrcloudStreamFull", service="stream_full"}', value: 1 }
          - { labels: '{alertname="SmrcloudFrequentAborts", service="frequent_aborts"}', value: 1 }
          - { labels: '{alertname="SmrcloudVerbQuarantined", service="verb_quarantined"}', value: 1 }
          - { labels: '{alertname="SmrcloudVerbPaused", service="verb_paused"}', value: 1 }
