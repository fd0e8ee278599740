# Prometheus' alert rules for ganger. The key `groups` also fits the spec of a PrometheusRule.
# Its PodMonitor or ServiceMonitor needs `honorLabels: true`, or `namespace` is that of ganger and not of the job.
# Replace https://ganger.example.com by the address of your ganger server.
# Clusters that share a Prometheus need different names (clusterName, or GANGER_CLUSTER): the rules group by `cluster`.
groups:
  - name: ganger
    rules:
      - alert: GangerJobStuck
        # The range bridges the moments in which a crashing container outlasts its last run, or its Pod is replaced.
        expr: max by (cluster, namespace, code) (max_over_time(ganger_unstarted_jobs{outlook="stuck"}[2m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value }} job(s) in {{ $labels.cluster }}{{ with $labels.namespace }}, namespace {{ . }},{{ end }}
            cannot start, and waiting will not help: {{ $labels.code }}.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why?namespace={{ $labels.namespace }}#{{ $labels.code }}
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
      - alert: GangerGangShort
        expr: max by (cluster) (ganger_scheduler_short_gangs) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} gang(s) in {{ $labels.cluster }} occupy nodes with fewer Pods than their minimum.'
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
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
      - alert: GangerCannotBind
        # It has the reason for GangerNoLeader. Alone, it means that a standby could not take over.
        expr: max by (cluster, reason) (ganger_scheduler_blocked) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'A scheduler of {{ $labels.cluster }} cannot bind: {{ $labels.reason }}. Its /readyz has the error.'
      - alert: GangerBindingsFail
        # Longer than the range, so that one failure is not enough.
        expr: sum by (cluster) (increase(ganger_scheduler_bindings_total{result="failed"}[15m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: Bindings in {{ $labels.cluster }} keep failing.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
      - alert: GangerJobsNotChecked
        expr: time() - max by (cluster) (ganger_unstarted_checked_timestamp_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The jobs of {{ $labels.cluster }} are not being checked, so alerts about them may be wrong.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui/why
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
      - alert: GangerRecorderBehind
        expr: max by (cluster) (ganger_recorder_behind_seconds and ganger_recorder_watched == 1) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The log of {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind.
          page: https://ganger.example.com/clusters/{{ $labels.cluster }}/ui
      - alert: GangerKindNotWatched
        expr: ganger_recorder_watched == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.resource }} of {{ $labels.cluster }} are not watched.
      - alert: GangerListsOften
        expr: increase(ganger_recorder_lists_total[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.resource }} of {{ $labels.cluster }} were listed more than 10 times in an hour.
      - alert: GangerSilentConnections
        expr: max by (cluster) (increase(ganger_recorder_silent_connections_total[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: Watches of {{ $labels.cluster }} often stop without an error.
      - alert: GangerObjectsNotUnderstood
        # The second part is for the first list, which can end before the first scrape.
        expr: |
          increase(ganger_recorder_not_understood_total[1h]) > 0
          or (ganger_recorder_not_understood_total > 0 unless ganger_recorder_not_understood_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: ganger could not read some objects of {{ $labels.cluster }}.
      - alert: GangerOftenDisagrees
        expr: |
          sum by (cluster) (increase(ganger_recorder_advice_total{agreement="differs"}[6h]))
          > 10 + sum by (cluster) (increase(ganger_recorder_advice_total{agreement="agrees"}[6h])) / 4
        labels: {severity: info}
        annotations:
          summary: ganger and the scheduler of {{ $labels.cluster }} differ in more than one of five cases.
