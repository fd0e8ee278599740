# For `promtool test rules`.
rule_files: [../../examples/monitoring/alerts.yaml]
tests:
  - name: only a cause that needs a change alerts, once for two servers, and also between two crashes
    interval: 1m
    input_series:
      - series: ganger_unstarted_jobs{instance="a", cluster="prod", namespace="ml", code="startup.imagePull", outlook="stuck"}
        values: 2x30
      - series: ganger_unstarted_jobs{instance="b", cluster="prod", namespace="ml", code="startup.imagePull", outlook="stuck"}
        values: 2x30
      - series: ganger_unstarted_jobs{cluster="prod", namespace="ml", code="scheduling.resources", outlook="waiting"}
        values: 9x30
      - series: ganger_unstarted_jobs{cluster="prod", namespace="ml", code="controller.suspended", outlook="idle"}
        values: 1x30
      - series: ganger_unstarted_jobs{cluster="prod", namespace="ml", code="creation.webhookFailed", outlook="stuck"}
        values: 1x10 stale
      - series: ganger_unstarted_jobs{cluster="test", code="startup.crashed", outlook="stuck"}
        values: 1x5 stale 1x5 stale 1x20
    alert_rule_test:
      - {eval_time: 14m, alertname: GangerJobStuck, exp_alerts: []}
      - eval_time: 15m
        alertname: GangerJobStuck
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, namespace: ml, code: startup.imagePull}
            exp_annotations:
              summary: "2 job(s) in prod, namespace ml, cannot start, and waiting will not help: startup.imagePull."
              page: https://ganger.example.com/clusters/prod/ui/why?namespace=ml#startup.imagePull
          - exp_labels: {severity: warning, cluster: test, code: startup.crashed}
            exp_annotations:
              summary: "1 job(s) in test cannot start, and waiting will not help: startup.crashed."
              page: https://ganger.example.com/clusters/test/ui/why?namespace=#startup.crashed
  - name: a stream of new jobs that lack their Pods for a moment is no alert, but a job that never gets them is
    interval: 1m
    input_series:
      - series: ganger_unstarted_jobs{cluster="prod", namespace="busy", code="controller.podsNotMade", outlook="stuck"}
        values: 1x20
      - series: ganger_unstarted_longest_wait_seconds{cluster="prod", namespace="busy", code="controller.podsNotMade", outlook="stuck"}
        values: 1x20
      - series: ganger_unstarted_jobs{cluster="prod", namespace="ml", code="controller.podsNotMade", outlook="stuck"}
        values: 1x20
      - series: ganger_unstarted_longest_wait_seconds{cluster="prod", namespace="ml", code="controller.podsNotMade", outlook="stuck"}
        values: 0+60x20
    alert_rule_test:
      - eval_time: 16m
        alertname: GangerJobStuck
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, namespace: ml, code: controller.podsNotMade}
            exp_annotations:
              summary: "1 job(s) in prod, namespace ml, cannot start, and waiting will not help: controller.podsNotMade."
              page: https://ganger.example.com/clusters/prod/ui/why?namespace=ml#controller.podsNotMade
  - name: any other wait alerts after six hours, except that for the schedule of a CronJob
    interval: 1m
    input_series:
      - series: ganger_unstarted_longest_wait_seconds{cluster="prod", namespace="ml", code="scheduling.resources", outlook="waiting"}
        values: 0+60x400
      - series: ganger_unstarted_longest_wait_seconds{cluster="prod", namespace="ml", code="controller.noJobYet", outlook="idle"}
        values: 0+60x400
    alert_rule_test:
      - {eval_time: 6h, alertname: GangerJobWaitsLong, exp_alerts: []}
      - eval_time: 6h30m
        alertname: GangerJobWaitsLong
        exp_alerts:
          - exp_labels: {severity: info, cluster: prod, namespace: ml, code: scheduling.resources}
            exp_annotations:
              summary: "A job in prod, namespace ml, has waited for 6h 30m 0s: scheduling.resources."
              page: https://ganger.example.com/clusters/prod/ui/why?namespace=ml#scheduling.resources
  - name: a blocked next run alerts once for two replicas, through a restart and a new cause, but not for a reboot
    interval: 1m
    input_series:
      - series: ganger_next_runs_blocked{instance="a", cluster="prod", namespace="ml", code="scheduling.room"}
        values: 1x20 stale
      - series: ganger_next_runs_blocked{instance="a", cluster="prod", namespace="ml", code="scheduling.resourceAbsent"}
        values: _x21 1x19 stale
      - series: ganger_next_runs_blocked{instance="b", cluster="prod", namespace="ml", code="scheduling.resourceAbsent"}
        values: _x21 1x19 stale
      - series: ganger_next_runs_blocked{cluster="prod", namespace="reboot", code="scheduling.room"}
        values: 1x23 stale
      - series: ganger_next_runs_blocked{cluster="test", code="creation.quotaExceeded"}
        values: 2x20 stale _x2 2x16 stale
    alert_rule_test:
      - {eval_time: 29m, alertname: GangerNextRunBlocked, exp_alerts: []}
      - eval_time: 30m
        alertname: GangerNextRunBlocked
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, namespace: ml}
            exp_annotations:
              summary: >-
                The next run of a CronJob in prod, namespace ml,
                cannot start, and waiting will not help. `ganger changes` lists all such runs.
                `ganger why cronjob/NAME -n ml` has the cause and the remedy.
              page: https://ganger.example.com/clusters/prod/ui/changes
          - exp_labels: {severity: warning, cluster: test}
            exp_annotations:
              summary: >-
                The next run of a CronJob in test
                cannot start, and waiting will not help. `ganger changes` lists all such runs.
                `ganger why cronjob/NAME -n NAMESPACE` has the cause and the remedy.
              page: https://ganger.example.com/clusters/test/ui/changes
      - {eval_time: 46m, alertname: GangerNextRunBlocked, exp_alerts: []}
  - name: next runs that no replica tests alert, but a long first pass does not
    interval: 1m
    input_series:
      - {series: 'ganger_next_runs_tested_timestamp_seconds{cluster="prod"}', values: 0x200}
      - {series: 'ganger_next_runs_tested_timestamp_seconds{cluster="large"}', values: 0x100 6000+60x100}
      - {series: 'ganger_next_runs_tested_timestamp_seconds{instance="a", cluster="lab"}', values: 0x200}
      - {series: 'ganger_next_runs_tested_timestamp_seconds{instance="b", cluster="lab"}', values: 0+60x200}
    alert_rule_test:
      - {eval_time: 180m, alertname: GangerNextRunsNotTested, exp_alerts: []}
      - eval_time: 181m
        alertname: GangerNextRunsNotTested
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: >-
                The next runs of some CronJobs of prod were not tested in the last hour, and may be blocked.
                Run `ganger changes`.
              page: https://ganger.example.com/clusters/prod/ui/changes
  - name: a gang stays short under the replica that leads
    interval: 1m
    input_series:
      - {series: 'ganger_scheduler_short_gangs{instance="a", cluster="prod"}', values: 0 1 0 1x10}
      - {series: 'ganger_scheduler_short_gangs{instance="b", cluster="prod"}', values: 0x13}
    alert_rule_test:
      - {eval_time: 7m, alertname: GangerGangShort, exp_alerts: []}
      - eval_time: 8m
        alertname: GangerGangShort
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: 1 gang(s) in prod occupy nodes with fewer Pods than their minimum.
              page: https://ganger.example.com/clusters/prod/ui/why
  - name: a takeover is no alert, and another program's leader is no help
    interval: 1m
    input_series:
      - {series: 'leader_election_master_status{instance="a", cluster="prod", name="ganger"}', values: 1 0x12}
      - {series: 'leader_election_master_status{instance="b", cluster="prod", name="ganger"}', values: 0 0 1x3 0x7}
      - {series: 'leader_election_master_status{cluster="prod", name="kube-scheduler"}', values: 1x13}
    alert_rule_test:
      - {eval_time: 1m, alertname: GangerNoLeader, exp_alerts: []}
      - {eval_time: 7m, alertname: GangerNoLeader, exp_alerts: []}
      - eval_time: 8m
        alertname: GangerNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations: {summary: "No scheduler of prod leads, so no Pod is bound."}
  - name: schedulers that are all down alert, also while another cluster has a leader
    interval: 1m
    input_series:
      - {series: 'leader_election_master_status{instance="a", cluster="prod", name="ganger"}', values: 1 1 stale}
      - {series: 'leader_election_master_status{instance="b", cluster="prod", name="ganger"}', values: 0 0 stale}
      - {series: 'leader_election_master_status{cluster="test", name="ganger"}', values: 1x10}
    alert_rule_test:
      - {eval_time: 3m, alertname: GangerNoLeader, exp_alerts: []}
      - eval_time: 4m
        alertname: GangerNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations: {summary: "No scheduler of prod leads, so no Pod is bound."}
  - name: a start is no alert, and a reason that lasts is one, also beside a healthy replica
    interval: 1m
    input_series:
      - {series: 'ganger_scheduler_blocked{instance="a", cluster="prod", reason="starting"}', values: 1 1 0x5}
      - {series: 'ganger_scheduler_blocked{instance="a", cluster="prod", reason="name"}', values: 0 0 1x3 0}
      - {series: 'ganger_scheduler_blocked{instance="b", cluster="prod", reason="name"}', values: 0x6}
    alert_rule_test:
      - {eval_time: 3m, alertname: GangerCannotBind, exp_alerts: []}
      - eval_time: 4m
        alertname: GangerCannotBind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, reason: name}
            exp_annotations: {summary: "A scheduler of prod cannot bind: name. Its /readyz has the error."}
      - {eval_time: 6m, alertname: GangerCannotBind, exp_alerts: []}
  - name: damage alerts at once, also if only one server knows of it
    interval: 1m
    input_series:
      - {series: 'ganger_log_damaged{instance="a", cluster="prod"}', values: 0 1 0}
      - {series: 'ganger_log_damaged{instance="b", cluster="prod"}', values: 0 0 0}
    alert_rule_test:
      - eval_time: 1m
        alertname: GangerLogDamaged
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations: {summary: "The log of prod is damaged. Run `ganger log verify`."}
      - {eval_time: 2m, alertname: GangerLogDamaged, exp_alerts: []}
  - name: a store alerts when less than a fifth is free, and not if its capacity is unknown
    interval: 1m
    input_series:
      - {series: 'ganger_store_free_bytes{cluster="prod"}', values: 21x9 19x9 50}
      - {series: 'ganger_store_capacity_bytes{cluster="prod"}', values: 100x20}
      - {series: 'ganger_store_used_bytes{cluster="test"}', values: 100x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: GangerStoreFillsUp, exp_alerts: []}
      - eval_time: 16m
        alertname: GangerStoreFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations: {summary: The store of prod has only 19% of its space left.}
      - {eval_time: 20m, alertname: GangerStoreFillsUp, exp_alerts: []}
  - name: bindings that fail every ten minutes alert, and one that fails does not
    interval: 1m
    input_series:
      - {series: 'ganger_scheduler_bindings_total{cluster="prod", result="failed"}', values: 0 1x9 2x9 3x9}
      - {series: 'ganger_scheduler_bindings_total{cluster="test", result="failed"}', values: 0 1x30}
      - {series: 'ganger_scheduler_bindings_total{cluster="test", result="bound"}', values: 0+5x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: GangerBindingsFail, exp_alerts: []}
      - eval_time: 21m
        alertname: GangerBindingsFail
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: Bindings in prod keep failing.
              page: https://ganger.example.com/clusters/prod/ui/why
  - name: the recorder falls behind, and the jobs are not checked any more
    interval: 1m
    input_series:
      - {series: 'ganger_recorder_behind_seconds{cluster="prod", resource="pods"}', values: 0+60x20}
      - {series: 'ganger_recorder_watched{cluster="prod", resource="pods"}', values: 1x20}
      - {series: 'ganger_unstarted_checked_timestamp_seconds{cluster="prod"}', values: 0x20}
      - {series: 'ganger_unstarted_checked_timestamp_seconds{cluster="test"}', values: 0+60x20}
    alert_rule_test:
      - {eval_time: 6m, alertname: GangerRecorderBehind, exp_alerts: []}
      - eval_time: 7m
        alertname: GangerRecorderBehind
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: The log of prod is 7m 0s behind.
              page: https://ganger.example.com/clusters/prod/ui
      - eval_time: 16m
        alertname: GangerJobsNotChecked
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: The jobs of prod are not being checked, so alerts about them may be wrong.
              page: https://ganger.example.com/clusters/prod/ui/why
  - name: the check of one job fails
    interval: 1m
    input_series:
      - series: ganger_unstarted_jobs{cluster="prod", code="controller.checkFailed", outlook="unknown"}
        values: 1x10
    alert_rule_test:
      - eval_time: 6m
        alertname: GangerJobCheckFails
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: ganger fails to check some jobs of prod, which may be stuck.
              page: https://ganger.example.com/clusters/prod/ui/why
  - name: a recorder that is down alerts for its cluster, although another cluster answers
    interval: 1m
    input_series:
      - {series: 'ganger_recorder_events_total{instance="a", cluster="prod"}', values: 0x3 stale}
      - {series: 'ganger_recorder_events_total{instance="b", cluster="lab"}', values: 0x3 stale}
      - {series: 'ganger_recorder_events_total{instance="c", cluster="lab"}', values: _x5 0x20}
    alert_rule_test:
      - {eval_time: 8m, alertname: GangerRecorderDown, exp_alerts: []}
      - eval_time: 10m
        alertname: GangerRecorderDown
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: >-
                No recorder or scheduler of prod answers.
                The log may miss what happens now, and ganger may bind no Pod.
  - name: a recorder that has never answered alerts
    interval: 1m
    alert_rule_test:
      - eval_time: 6m
        alertname: GangerRecorderDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No recorder or scheduler answers. The log may miss what happens now, and ganger may bind no Pod.
