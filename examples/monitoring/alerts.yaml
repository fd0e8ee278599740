# Prometheus' alert rules for ganger. The key `groups` also fits the spec of a PrometheusRule.
groups:
  - name: ganger
    rules:
      - alert: GangerRecorderDown
        expr: absent(ganger_recorder_events_total)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No recorder answers. What happens now may be missing in the log.
      - alert: GangerRecorderBehind
        expr: max by (cluster) (ganger_recorder_behind_seconds and ganger_recorder_watched == 1) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The log of {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind.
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
