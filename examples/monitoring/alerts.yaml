# Prometheus' alert rules for ganger. The key `groups` also fits the spec of a PrometheusRule.
# Its PodMonitor or ServiceMonitor needs `honorLabels: true`, or `namespace` is that of ganger and not of the job.
# Replace https://ganger.example.com by the address of your ganger server.
# Clusters that share a Prometheus need different names (clusterName, or GANGER_CLUSTER): the rules group by `cluster`.
# The comment above each alert says what to do. `make docs` copies it to docs/reference/metrics.md.
groups:
  - name: ganger
    rules:
      # A job has a cause that waiting will not cure. Its page has the remedy.
      - alert: GangerJobStuck
        # The range bridges the moments in which a crashing container outlasts its last run, or its Pod is replaced.
        # Each new job lacks its Pods for a moment. The second part keeps the range from joining those moments too.
        expr: |
          max by (cluster, namespace, code) (
            max_over_time(ganger_unstarted_jobs{outlook="stuck"}[2m])
            unless max_over_time(ganger_unstarted_longest_wait_seconds{code="controller.podsNotMade"}[2m]) < 60
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value }} job(s) in {{ $labels.cluster }}{{ with $labels.namespace }}, namespace {{ . }},{{ end }}
            cannot start, and waiting will not help: {{ $labels.code }}.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why?namespace={{ $labels.namespace }}#{{ $labels.code }}
      # A job that is not stuck has waited for six hours. Its page says who uses the capacity or quota.
      - alert: GangerJobWaitsLong
        expr: |
          max by (cluster, namespace, code) (ganger_unstarted_longest_wait_seconds{outlook=~"waiting|unknown"})
          > 6 * 3600
        for: 15m
        labels: {severity: info}
        annotations:
          summary: >-
            A job in {{ $labels.cluster }}{{ with $labels.namespace }}, namespace {{ . }},{{ end }}
            has waited for {{ $value | humanizeDuration }}: {{ $labels.code }}.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why?namespace={{ $labels.namespace }}#{{ $labels.code }}
      # The next run of a CronJob cannot start. `ganger changes` lists these runs, and `ganger why cronjob/NAME` has the
      # remedy. Suspend a CronJob that is no longer needed.
      - alert: GangerNextRunBlocked
        # The delay outlasts a node's reboot. The range bridges a failed scrape, or a restart of ganger.
        # `code` is left out, since a cause that changes, as from cordoned to deleted nodes, would end the alert.
        expr: max by (cluster, namespace) (max_over_time(ganger_next_runs_blocked[5m]))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            The next run of a CronJob in {{ $labels.cluster }}{{ with $labels.namespace }}, namespace {{ . }},{{ end }}
            cannot start, and waiting will not help. `ganger changes` lists all such runs.
            `ganger why cronjob/NAME -n {{ with $labels.namespace }}{{ . }}{{ else }}NAMESPACE{{ end }}`
            has the cause and the remedy.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/changes
      # A gang occupies nodes, but is below its minimum. Free capacity for the gang, or delete it.
      - alert: GangerGangShort
        expr: max by (cluster) (ganger_scheduler_short_gangs) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} gang(s) in {{ $labels.cluster }} occupy nodes with fewer Pods than their minimum.'
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
      # No scheduler can bind. GangerCannotBind has the reason, unless all schedulers are down.
      - alert: GangerNoLeader
        # A leader that cannot bind counts as none. The second part is for schedulers that all stopped answering
        # in the last hour. After that hour, only GangerRecorderDown fires.
        expr: |
          max by (cluster) (leader_election_master_status{name="ganger"}) == 0
          or (
            max by (cluster) (max_over_time(leader_election_master_status{name="ganger"}[1h]))
            unless max by (cluster) (leader_election_master_status{name="ganger"})
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No scheduler of {{ $labels.cluster }} leads, so no Pod is bound.
      # A replica cannot bind; its /readyz has the error. Without GangerNoLeader, only a standby is affected.
      - alert: GangerCannotBind
        expr: max by (cluster, reason) (ganger_scheduler_blocked) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'A scheduler of {{ $labels.cluster }} cannot bind: {{ $labels.reason }}. Its /readyz has the error.'
      # If `ganger_log_refuses_writes` is 1, no Pod is bound. `ganger log verify` names the damaged event, and the way out.
      - alert: GangerLogDamaged
        expr: max by (cluster) (ganger_log_damaged) == 1
        labels: {severity: critical}
        annotations:
          summary: The log of {{ $labels.cluster }} is damaged. Run `ganger log verify`.
      # When the store is full, nothing is recorded and no Pod is bound. Enlarge its volume, or delete old events with
      # `ganger log prune` or `--retain`. For PostgreSQL, this alert needs `--store-capacity`.
      - alert: GangerStoreFillsUp
        expr: min by (cluster) (ganger_store_free_bytes / ganger_store_capacity_bytes) < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The store of {{ $labels.cluster }} has only {{ $value | humanizePercentage }} of its space left.
      # Bindings keep failing. The Events of the Pods have the cause.
      - alert: GangerBindingsFail
        # Longer than the range, so that one failure is not enough.
        expr: sum by (cluster) (increase(ganger_scheduler_bindings_total{result="failed"}[15m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: Bindings in {{ $labels.cluster }} keep failing.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
      # GangerJobStuck and GangerJobWaitsLong use stale figures. `kubectl logs` has the error.
      - alert: GangerJobsNotChecked
        expr: time() - max by (cluster) (ganger_unstarted_checked_timestamp_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The jobs of {{ $labels.cluster }} are not being checked, so alerts about them may be wrong.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
      # The check of a job fails, so GangerJobStuck misses that job. `kubectl logs` has the error.
      - alert: GangerJobCheckFails
        expr: max by (cluster) (ganger_unstarted_jobs{code="controller.checkFailed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: ganger fails to check some jobs of {{ $labels.cluster }}, which may be stuck.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
      # GangerNextRunBlocked can miss a CronJob. `kubectl logs` has the error; without an error, a pass takes hours.
      # `ganger changes` tests all next runs.
      - alert: GangerNextRunsNotTested
        # The time is 0 until the first pass has ended, so the delay must outlast a pass.
        expr: time() - max by (cluster) (ganger_next_runs_tested_timestamp_seconds) > 3600
        for: 120m
        labels: {severity: warning}
        annotations:
          summary: >-
            The next runs of some CronJobs of {{ $labels.cluster }} were not tested in the last hour, and may be blocked.
            Run `ganger changes`.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/changes
      # No recorder or scheduler answers. `kubectl describe` its Pod; after OOMKilled, raise the memory limit. If
      # another cluster answers, this alert ends after a day.
      - alert: GangerRecorderDown
        # The first part is for one of several clusters, which it remembers for a day. The second is for all of them.
        expr: |
          (
            max by (cluster) (max_over_time(ganger_recorder_events_total[1d]))
            unless max by (cluster) (ganger_recorder_events_total)
          )
          or absent_over_time(ganger_recorder_events_total[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            No recorder or scheduler{{ with $labels.cluster }} of {{ . }}{{ end }} answers.
            The log may miss what happens now, and ganger may bind no Pod.
      # The log is over a minute behind. Check that the store answers and has disk space, and that the recorder gets a
      # whole CPU.
      - alert: GangerRecorderBehind
        expr: max by (cluster) (ganger_recorder_behind_seconds and ganger_recorder_watched == 1) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The log of {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui
      # A kind is not watched. `kubectl logs` names the error, or the missing RBAC rule.
      - alert: GangerKindNotWatched
        expr: ganger_recorder_watched == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.resource }} of {{ $labels.cluster }} are not watched.
      # Watches cannot be resumed. Look for restarts of the API server.
      - alert: GangerListsOften
        expr: increase(ganger_recorder_lists_total[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.resource }} of {{ $labels.cluster }} were listed more than 10 times in an hour.
      # Watches stall. Look for a proxy or firewall that drops connections to the API server.
      - alert: GangerSilentConnections
        expr: max by (cluster) (increase(ganger_recorder_silent_connections_total[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: Watches of {{ $labels.cluster }} often stop without an error.
      # Answers lack some unreadable objects. Look for NotUnderstood in the event log, and report it.
      - alert: GangerObjectsNotUnderstood
        # The second part is for the first list, which can end before the first scrape.
        expr: |
          increase(ganger_recorder_not_understood_total[1h]) > 0
          or (ganger_recorder_not_understood_total > 0 unless ganger_recorder_not_understood_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: ganger could not read some objects of {{ $labels.cluster }}.
      # The cluster's scheduler may have another configuration than ganger. Run `ganger disagreements`.
      - alert: GangerOftenDisagrees
        expr: |
          sum by (cluster) (increase(ganger_recorder_advice_total{agreement="differs"}[6h]))
          > 10 + sum by (cluster) (increase(ganger_recorder_advice_total{agreement="agrees"}[6h])) / 4
        labels: {severity: info}
        annotations:
          summary: ganger and the scheduler of {{ $labels.cluster }} differ in more than one of five cases.
