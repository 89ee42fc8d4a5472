# Alert rules for Prometheus, on the metrics of quorumkv's nodes. `job` is the scrape job.
#
# An alert with two severities has two rules. The warning follows the critical rule and ends when
# that one fires (`unless ALERTS`), so a problem that gets worse has exactly one alert throughout.
#
# A problem's metrics often vanish when it gets worse, as when the node with the full disk dies. So
# each rule ends with `or quorumkv:held_alerts`, which keeps it firing then. The order of the rules
# matters, and the held alerts are those of the previous evaluation. A held alert carries its rule's
# labels, including any that you add, so it is matched `on` the labels that identify the problem.
groups:
  - name: quorumkv
    rules:
      - alert: QuorumkvNoLeader
        # Dead nodes report nothing, and service discovery may even drop their targets.
        expr: >-
          (
          max by (job) (last_over_time(kv_raft_has_leader[1d]))
          or max by (job) (up{job=~".*quorumkv.*",job!~".*quorumkv.(gateway|manager)s?"}) == 0
          ) unless on (job) kv_raft_has_leader == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no leader: nothing can be written'
          description: 'Bring nodes back until a majority is up.'
      - record: quorumkv:leader_missing
        expr: >-
          max by (job) (ALERTS{alertname="QuorumkvNoLeader"})
          or (max by (job) (kv_raft_role) unless on (job) kv_raft_role{role="leader"} == 1)
      - record: quorumkv:firing_alerts
        expr: max without (alertstate) (ALERTS{alertname=~"Quorumkv.+",alertstate="firing"})
      # The firing alerts that must last even if their own condition ends. Their value is unknown.
      - record: quorumkv:held_alerts
        expr: |-
          NaN * (
            # Only the leader reports most problems. A node that is scraped again isn't down, though.
            (
              quorumkv:firing_alerts and on (job) quorumkv:leader_missing
              unless (quorumkv:firing_alerts{alertname="QuorumkvNodeDown"} and on (job, instance) up == 1)
            )
            # The instance that the alert is about has died. Service discovery may drop its target.
            or (quorumkv:firing_alerts and on (job, instance) up == 0)
            or (
              quorumkv:firing_alerts{instance!=""} and on (job) kv_alarm{type="node-unreachable"}
              unless on (job, instance) up
            )
            # The node that the alert is about is unreachable.
            or (quorumkv:firing_alerts and on (job, node) kv_alarm{type=~"node-unreachable|rpc-unreachable"})
            or (
              quorumkv:firing_alerts and on (job, peer)
              label_replace(kv_alarm{type="node-unreachable"}, "peer", "$1", "node", "(.*)")
            )
            # A worse problem hides the first.
            or (quorumkv:firing_alerts{alertname=~"QuorumkvBackup.+"} and on (job) kv_alarm{type="backup-conflict"})
            or (quorumkv:firing_alerts{alertname="QuorumkvSlowDisk",severity="warning"} and on (job) kv_alarm{type="disk-slow"})
            or (quorumkv:firing_alerts{alertname="QuorumkvAlarm",severity="critical"} and on (job, type, node) kv_alarm{level="critical"})
            or (
              quorumkv:firing_alerts{alertname="QuorumkvJobsFailing"}
              and on (job, queue) ALERTS{alertname="QuorumkvQueueWithoutWorker"}
            )
          )
      - alert: QuorumkvNodeDown
        # The leader's alarms count only if it misses more nodes than Prometheus does.
        expr: >-
          (
          up{job=~".*quorumkv.*"} == 0
          or max by (job, node) (kv_alarm{type="node-unreachable"})
          unless on (job) count by (job) (up{job=~".*quorumkv.*"} == 0)
          >= count by (job) (max by (job, node) (kv_alarm{type="node-unreachable"}))
          ) and on (job) kv_alarm{type="no-quorum-margin"}
          or on (job, instance, node) quorumkv:held_alerts{alertname="QuorumkvNodeDown",severity="critical"}
          and on (job) (quorumkv:leader_missing or kv_alarm{type="no-quorum-margin"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.instance $labels.node }} is not responding, and one more failure will stop all writes'
          description: 'Bring it back or replace it, and do not restart any other node until then.'
      - alert: QuorumkvNodeDown
        expr: >-
          (
          up{job=~".*quorumkv.*"} == 0
          or max by (job, node) (kv_alarm{type="node-unreachable"})
          unless on (job) count by (job) (up{job=~".*quorumkv.*"} == 0)
          >= count by (job) (max by (job, node) (kv_alarm{type="node-unreachable"}))
          or on (job, instance, node) quorumkv:held_alerts{alertname="QuorumkvNodeDown",severity="warning"}
          ) unless on (job, instance, node) ALERTS{alertname="QuorumkvNodeDown",severity="critical",alertstate="firing"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.instance $labels.node }} is not responding'
          description: 'If it is permanently lost, remove it: kv members remove ID.'
      - alert: QuorumkvFollowerLags
        expr: >-
          max by (job, peer) (kv_raft_follower_lag_entries) > 10000
          unless on (job, peer) label_replace(kv_alarm{type="node-unreachable"}, "peer", "$1", "node", "(.*)")
          or on (job, peer) quorumkv:held_alerts{alertname="QuorumkvFollowerLags",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} is {{ $value }} entries behind its leader'
          description: 'Check whether its disk or network is slow: kv latency stats.'
      - alert: QuorumkvLeaderChanges
        expr: >-
          increase(kv_raft_leader_changes_total[10m]) > 3
          or on (job, instance) quorumkv:held_alerts{alertname="QuorumkvLeaderChanges",severity="warning"}
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has seen {{ $value }} leaders within ten minutes'
          description: 'Slow disks, a busy machine or a flaky network can cause leader changes: kv events list.'
      - alert: QuorumkvSpaceShort
        # Large writes are refused before the last byte of limits.dataBytes is used.
        expr: >-
          kv_space_short == 1 or rate(kv_space_refused_writes_total{of="quota"}[5m]) > 1
          or on (job, instance, of) quorumkv:held_alerts{alertname="QuorumkvSpaceShort",severity="critical"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is low on space'
          description: 'Free up disk space, or raise limits.dataBytes if the data has reached it.'
      - alert: QuorumkvQuotaFull
        expr: >-
          max by (job) (kv_alarm{type="quota-full"}) == 1
          or on (job) quorumkv:held_alerts{alertname="QuorumkvQuotaFull",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'a prefix quota in {{ $labels.job }} is full'
          description: 'kv auth quotas shows the prefix. Delete keys there, or raise the quota.'
      - alert: QuorumkvSlowDisk
        expr: >-
          max by (job, node) (kv_alarm{type="disk-slow"})
          or on (job, node) quorumkv:held_alerts{alertname="QuorumkvSlowDisk",severity="critical"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'the disk of {{ $labels.node }} is not responding'
          description: 'Check what else is using that disk, and check the kernel log.'
      - alert: QuorumkvSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (
          rate(kv_log_sync_duration_seconds_bucket[5m])
          unless on (job) ALERTS{alertname="QuorumkvSlowDisk",severity="critical",alertstate="firing"}
          )) > 0.1
          or on (job, instance) quorumkv:held_alerts{alertname="QuorumkvSlowDisk",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'synced writes on {{ $labels.instance }} take {{ $value | humanizeDuration }}'
          description: 'Check what else is using that disk.'
      # A node without a leader can't know how far the backups are, and has an alert already.
      - alert: QuorumkvNodeStalled
        expr: >-
          (
          max by (job, node) (kv_alarm{type="node-stalled"})
          or on (job, node) quorumkv:held_alerts{alertname="QuorumkvNodeStalled",severity="warning"}
          ) unless on (job, node) ALERTS{alertname="QuorumkvSlowDisk",severity="critical",alertstate="firing"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.node }} is not running, or waits for its disk, for much of the time'
          description: 'kv slow shows which. Check its CPU limit, its swap and its disk.'
      - alert: QuorumkvBackupLags
        expr: >-
          max by (job) (
          kv_alarm{type="backup-failing",level="critical"} unless on (job, instance) kv_raft_has_leader == 0
          )
          or on (job) quorumkv:held_alerts{alertname="QuorumkvBackupLags",severity="critical"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'backups of {{ $labels.job }} are more than five minutes behind'
          description: 'GET /backups shows the cause. The cluster catches up when the target works again.'
      - alert: QuorumkvBackupLags
        expr: >-
          (
          max by (job) (
          (kv_backup_lag_seconds > 60 or kv_alarm{type="backup-failing"})
          unless on (job, instance) kv_raft_has_leader == 0
          )
          unless on (job) kv_alarm{type="backup-conflict"}
          or on (job) quorumkv:held_alerts{alertname="QuorumkvBackupLags",severity="warning"}
          ) unless on (job) ALERTS{alertname="QuorumkvBackupLags",severity="critical",alertstate="firing"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'backups of {{ $labels.job }} are failing, or more than a minute behind'
          description: 'GET /backups shows the cause. The cluster catches up when the target works again.'
      - alert: QuorumkvBackupOld
        expr: >-
          max by (job) (kv_backup_age_seconds > 2 * kv_backup_interval_seconds)
          unless on (job) kv_alarm{type="backup-conflict"}
          unless on (job) ALERTS{alertname="QuorumkvBackupLags",alertstate="firing"}
          or on (job) quorumkv:held_alerts{alertname="QuorumkvBackupOld",severity="warning"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'the newest full backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old'
          description: 'GET /backups shows the cause, or the upload in progress.'
      - alert: QuorumkvCertificateExpires
        expr: >-
          max by (job, node) (kv_alarm{type="certificate-expires",level="critical"})
          or on (job, node) quorumkv:held_alerts{alertname="QuorumkvCertificateExpires",severity="critical"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'the certificate of {{ $labels.node }}, or a CA that it trusts, has expired'
          description: 'kv health shows which certificate. Get new files from kv certs renew or from your own CA.'
      - alert: QuorumkvCertificateExpires
        expr: >-
          (
          max by (job, node) (kv_alarm{type="certificate-expires"})
          or on (job, node) quorumkv:held_alerts{alertname="QuorumkvCertificateExpires",severity="warning"}
          ) unless on (job, node) ALERTS{alertname="QuorumkvCertificateExpires",severity="critical",alertstate="firing"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'the certificate of {{ $labels.node }}, or a CA that it trusts, expires soon or has expired'
          description: 'kv health shows which certificate. Get new files from kv certs renew or from your own CA.'
      # Every alarm that the rules above don't report, including those of later releases.
      - alert: QuorumkvAlarm
        expr: >-
          max by (job, type, node) (
          kv_alarm{level="critical",type!~"no-leader|node-unreachable|no-quorum-margin|follower-lags|quota-full|disk-slow|node-stalled|backup-failing|certificate-expires"}
          unless (kv_alarm{type="disk-low"} and on (job) ALERTS{alertname="QuorumkvSpaceShort",of="disk"})
          unless (kv_alarm{type="quota-near"} and on (job) ALERTS{alertname="QuorumkvSpaceShort",of="quota"})
          )
          or on (job, type, node) quorumkv:held_alerts{alertname="QuorumkvAlarm",severity="critical"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has the alarm {{ $labels.type }}{{ with $labels.node }} on {{ . }}{{ end }}'
          description: 'kv health check shows what is wrong, and what to do.'
      - alert: QuorumkvAlarm
        # A leader without backups.to has no backup metrics, and raises QuorumkvBackupLags instead.
        expr: >-
          (
          max by (job, type, node) (
          kv_alarm{type!~"no-leader|node-unreachable|no-quorum-margin|follower-lags|quota-full|disk-slow|node-stalled|backup-failing|certificate-expires"}
          unless (kv_alarm{type="disk-low",level="critical"} and on (job) ALERTS{alertname="QuorumkvSpaceShort",of="disk",alertstate="firing"})
          unless (kv_alarm{type="quota-near"} and on (job) ALERTS{alertname="QuorumkvSpaceShort",of="quota",alertstate="firing"})
          unless (
          kv_alarm{type="backup-unset"} and on (job) ALERTS{alertname="QuorumkvBackupLags",alertstate="firing"}
          and on (job) (kv_raft_role{role="leader"} == 1 unless on (job, instance) kv_backup_lag_seconds)
          )
          )
          or on (job, type, node) quorumkv:held_alerts{alertname="QuorumkvAlarm",severity="warning"}
          ) unless on (job, type, node) ALERTS{alertname="QuorumkvAlarm",severity="critical",alertstate="firing"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has the alarm {{ $labels.type }}{{ with $labels.node }} on {{ . }}{{ end }}'
          description: 'kv health check shows what is wrong, and what to do.'
      - alert: QuorumkvErrors
        # 507 means a full disk or quota, which have their own rules.
        expr: >-
          sum by (job) (rate(kv_http_requests_total{status=~"5..",status!="507"}[5m])) > 1
          or on (job) quorumkv:held_alerts{alertname="QuorumkvErrors",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} is returning {{ $value }} errors per second'
          description: 'GET /cluster/alarms shows what is wrong.'
      # Only the leader reports queues. `max by` lets an alert outlast a change of leader.
      - alert: QuorumkvQueueWithoutWorker
        expr: >-
          max by (job, queue) (kv_queue_oldest_job_age_seconds) > 60
          and on (job, queue) kv_queue_workers == 0
          and on (job, queue) kv_queue_jobs{state="active"} == 0
          unless on (job, queue) kv_queue_paused == 1
          or on (job, queue) quorumkv:held_alerts{alertname="QuorumkvQueueWithoutWorker",severity="warning"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.queue }} has no worker, and a job has waited for {{ $value | humanizeDuration }}'
          description: 'Start a worker, or check that it uses the same queue and namespace.'
      - alert: QuorumkvQueueSlow
        expr: >-
          max by (job, queue) (kv_queue_oldest_job_age_seconds) > 900
          unless on (job, queue) ALERTS{alertname="QuorumkvQueueWithoutWorker",alertstate="firing"}
          unless on (job, queue) kv_queue_paused == 1
          or on (job, queue) quorumkv:held_alerts{alertname="QuorumkvQueueSlow",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'a job in {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}'
          description: 'Add workers, raise the queue limits, or look for a handler that hangs.'
      - alert: QuorumkvJobsFailing
        expr: >-
          max by (job, queue) (rate(kv_queue_failed_attempts_total[5m]))
          > max by (job, queue) (rate(kv_queue_completed_jobs_total[5m]))
          or on (job, queue) quorumkv:held_alerts{alertname="QuorumkvJobsFailing",severity="warning"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'most attempts in {{ $labels.queue }} are failing'
          description: 'Check their errors: kv queue jobs NAME delayed.'
      - alert: QuorumkvDeadJobs
        expr: >-
          max by (job, queue) (kv_queue_jobs{state="dead"}) > 0
          or on (job, queue) quorumkv:held_alerts{alertname="QuorumkvDeadJobs",severity="warning"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.queue }} has {{ $value }} dead jobs'
          description: 'Check their errors, then retry or remove them: kv queue jobs NAME dead.'
