# Alerts for services of SMRCloud, for `rule_files` of Prometheus. They expect `job_name: smrcloud`.
groups:
  - name: smrcloud
    rules:
      # A replica that hangs, starts or has ended exports no `smrcloud_ready`, so its absence counts too.
      - alert: SmrcloudServiceDown
        expr: |
          sum by (service) (smrcloud_ready{job="smrcloud"})
            < max by (service) (smrcloud_replicas_needed{job="smrcloud"})
          or (count by (service) (up{job="smrcloud", component="replica"})
            unless on (service) smrcloud_ready{job="smrcloud"})
          or max by (service) (smrcloud_service_verdict{job="smrcloud", verdict="stopped"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} does not answer: too few replicas are ready"
          description: "`smrcloud status {{ $labels.service }}` names the cause."

      - alert: SmrcloudServiceStalled
        expr: |
          max by (service) (changes(smrcloud_decided_slot{job="smrcloud"}[2m])) == 0
            and quantile by (service) (0.5, min_over_time(smrcloud_waiting_commands{job="smrcloud"}[2m])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} is stalled: commands wait, and none is decided"
          description: "`smrcloud status {{ $labels.service }}` names the cause."

      - alert: SmrcloudReplicasDisagree
        expr: smrcloud_service_verdict{job="smrcloud", verdict="split"} == 1
        labels: { severity: critical }
        annotations:
          summary: "replicas of {{ $labels.service }} report different histories"
          description: "Stop the service with `smrcloud down {{ $labels.service }}` before it acknowledges more."

      # The risks that more than f replicas report, or the supervisor.
      - record: service:risk:confirmed
        expr: |
          count by (service, risk) (smrcloud_risk{job="smrcloud"} == 1)
            > on (service) group_left
              quantile by (service) (0.5, smrcloud_replicas{job="smrcloud"} - smrcloud_replicas_needed{job="smrcloud"})
          or max by (service, risk) (smrcloud_service_risk{job="smrcloud"}) == 1

      - alert: SmrcloudStatesDiffer
        expr: service:risk:confirmed{risk="states_differ"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} takes no checkpoints, because its program is not deterministic"
          description: "It stops when its log is full. `smrcloud status {{ $labels.service }}` names the steps to one state."

      - alert: SmrcloudCheckpointLate
        expr: service:risk:confirmed{risk="checkpoint_late"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} takes no checkpoints, because too few replicas vote for one"
          description: "It stops when its log is full. Bring back the replicas that are down or behind."

      - alert: SmrcloudExecutionStalled
        expr: service:risk:confirmed{risk="execution_stalled"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the program of {{ $labels.service }} does not finish its commands"
          description: "A handler, a timer or a migration hangs. `smrcloud logs {{ $labels.service }}` has the details."

      - alert: SmrcloudTimeAhead
        expr: service:risk:confirmed{risk="time_ahead"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the agreed time of {{ $labels.service }} is ahead of the clocks, so no timer fires"
          description: "Check the clocks. `smrcloud status {{ $labels.service }}` shows the time, and the cure."

      - alert: SmrcloudFrequentAborts
        expr: service:risk:confirmed{risk="frequent_aborts"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} keeps aborting slots, which delays all commands"
          description: "`smrcloud status {{ $labels.service }}` names the verb that failed last, and how to pause it."

      - alert: SmrcloudVerbQuarantined
        expr: service:risk:confirmed{risk="verb_quarantined"}
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "a verb of {{ $labels.service }} keeps failing, and its calls are refused"
          description: "`smrcloud status {{ $labels.service }}` names it. Release a corrected program."

      - alert: SmrcloudVerbPaused
        expr: service:risk:confirmed{risk="verb_paused"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the administrator has paused a verb of {{ $labels.service }}"
          description: "`smrcloud status {{ $labels.service }}` names it, and `smrcloud resume` ends the pause."

      - alert: SmrcloudTimersOverdue
        expr: service:risk:confirmed{risk="timers_overdue"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "timers of {{ $labels.service }} are overdue"
          description: "More are due than the program executes. `smrcloud timers {{ $labels.service }}` lists them."

      - alert: SmrcloudTimersWaiting
        expr: service:risk:confirmed{risk="timers_waiting"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "timers of {{ $labels.service }} wait for room, or for a paused verb"
          description: "Make room, and they run. `smrcloud timers {{ $labels.service }} --waiting` names what is full."

      - alert: SmrcloudTimersParked
        expr: service:risk:confirmed{risk="timers_parked"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "timers of {{ $labels.service }} are parked, and do not run"
          description: "`smrcloud timers {{ $labels.service }} --parked` shows why. Fix that, then retry or cancel them."

      - alert: SmrcloudStreamFull
        expr: service:risk:confirmed{risk="stream_full"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "a stream of {{ $labels.service }} is full, and refuses commands that append"
          description: "Start or fix its worker. `smrcloud status {{ $labels.service }}` names the stream and the consumer."

      - alert: SmrcloudEventsSetAside
        expr: quantile by (service, stream, consumer) (0.5, smrcloud_consumer_aside_events{job="smrcloud"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the consumer {{ $labels.consumer }} of {{ $labels.service }} has set events aside"
          description: "`smrcloud consumers {{ $labels.service }} {{ $labels.stream }} --aside {{ $labels.consumer }}` shows why."

      # A replica reports its own disk. Once it does not answer, only the supervisor does.
      - alert: SmrcloudDiskStalled
        expr: |
          max by (service) (smrcloud_risk{job="smrcloud", risk="disk_stalled"}
            or smrcloud_service_risk{job="smrcloud", risk="disk_stalled"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "a disk of {{ $labels.service }} has stalled"
          description: "`smrcloud status {{ $labels.service }}` names the replica. Check its device, or replace it."

      - alert: SmrcloudNoFailureTolerated
        expr: |
          sum by (service) (smrcloud_ready{job="smrcloud"})
            == max by (service) (smrcloud_replicas_needed{job="smrcloud"} < smrcloud_replicas{job="smrcloud"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "one more failure stops {{ $labels.service }}"
          description: "`smrcloud status {{ $labels.service }}` shows which replicas are missing."

      - alert: SmrcloudReplicaDown
        expr: up{job="smrcloud", component="replica"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} is down"
          description: "Without a supervisor, `smrcloud up FILE --detach` starts it again."

      - alert: SmrcloudReplicaNotReady
        expr: |
          smrcloud_ready{job="smrcloud"} == 0 or smrcloud_responsive{job="smrcloud"} == 0
            or (up{job="smrcloud", component="replica"} == 1
              unless on (service, replica) smrcloud_ready{job="smrcloud"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} runs, but serves no clients"
          description: "Its page `/readyz` shows why."

      - alert: SmrcloudLinkBroken
        expr: smrcloud_service_link_broken{job="smrcloud"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "replicas {{ $labels.replica }} and {{ $labels.peer }} of {{ $labels.service }} cannot reach each other"
          description: "Check the network and the firewalls. `smrcloud status {{ $labels.service }}` shows what is tolerated."

      - alert: SmrcloudReplicaLags
        expr: avg_over_time(smrcloud_service_replica_lagging{job="smrcloud"}[5m]) > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} stays behind the others"
          description: "Check its disk, machine and network. Until it has caught up, it replaces no other."

      - alert: SmrcloudReplicaRestartsOften
        expr: increase(smrcloud_service_restarts_total{job="smrcloud"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} ends again and again"
          description: "`smrcloud logs {{ $labels.service }} {{ $labels.replica }}` shows why."

      - alert: SmrcloudStateWasWrong
        expr: increase(smrcloud_state_repairs_total{job="smrcloud"}[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} had a wrong state and fetched the right one"
          description: "If it happens again, the memory or disk of its machine fails."

      - alert: SmrcloudBackupOverdue
        expr: smrcloud_service_backup_overdue{job="smrcloud"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the scheduled backup of {{ $labels.service }} is overdue"
          description: "`smrcloud status {{ $labels.service }}` shows the age of the last good one, and the cause."

      - alert: SmrcloudArchiveOverdue
        expr: smrcloud_service_archive_overdue{job="smrcloud"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "the archive of {{ $labels.service }} is overdue"
          description: "`smrcloud status {{ $labels.service }}` shows the lag and its cause."

      - alert: SmrcloudArchiveFailing
        expr: smrcloud_service_archive_failing{job="smrcloud"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the archive of {{ $labels.service }} has a job that fails"
          description: "`smrcloud status {{ $labels.service }}` names it. The retention may have stopped."

      - alert: SmrcloudArchiveDamaged
        expr: smrcloud_service_archive_damaged{job="smrcloud"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the archive of {{ $labels.service }} is damaged"
          description: "`smrcloud status {{ $labels.service }}` names an object. Times before the next base may be lost."

      # The remedy `wait` belongs to an outage before yesterday.
      - alert: SmrcloudPromiseBroken
        expr: smrcloud_service_promise_remedy{job="smrcloud", remedy!="wait"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} does not keep its promise {{ $labels.promise }}"
          description: "The remedy is {{ $labels.remedy }}. `smrcloud status {{ $labels.service }}` names the change."

      - alert: SmrcloudStateFull
        expr: |
          quantile by (service) (0.5,
            smrcloud_state_bytes{job="smrcloud"} / (smrcloud_state_limit_bytes{job="smrcloud"} > 0)) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} refuses writes: its state exceeds state_bytes_max"
          description: "Delete data, or raise the setting if the replicas have the memory."

      - alert: SmrcloudStateNearLimit
        expr: |
          quantile by (service) (0.5,
            smrcloud_state_bytes{job="smrcloud"} / (smrcloud_state_limit_bytes{job="smrcloud"} > 0)) >= 0.8 <= 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the state of {{ $labels.service }} has reached 80 % of its limit"
          description: "Delete data, or raise the setting if the replicas have the memory."

      - alert: SmrcloudMemoryLow
        expr: smrcloud_memory_used_bytes{job="smrcloud"} / smrcloud_memory_limit_bytes{job="smrcloud"} >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} uses 80 % of the memory that it can get"
          description: "Give it more memory, or delete data. The setting state_bytes_max stops further growth."

      - alert: SmrcloudOutOfMemory
        expr: |
          increase(smrcloud_service_restarts_total{job="smrcloud"}[10m]) > 0
            and smrcloud_service_ended_out_of_memory{job="smrcloud"} == 1
        labels: { severity: critical }
        annotations:
          summary: "replica {{ $labels.replica }} of {{ $labels.service }} ran out of memory"
          description: "All replicas have the same state, so the others may follow. Give them more memory."

      - alert: SmrcloudSupervisorDown
        expr: |
          up{job="smrcloud", component="supervisor"} == 0
            or time() - smrcloud_service_checked_timestamp_seconds{job="smrcloud"} > 120
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} has no supervisor, so replicas that end stay down"
          description: "`smrcloud up FILE` supervises the service again."
