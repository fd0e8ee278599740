# For a Prometheus in the cluster: scrape the recorder or the schedulers of deploy/, also while they are not ready.
# Prometheus needs `list` and `watch` on the Pods of the namespace ganger. Debian's build cannot discover Pods.
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: ganger-recorder
    scrape_interval: 15s # as Grafana assumes; at Prometheus' default of 1m, the dashboard's rates lack samples
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: [ganger]}
    relabel_configs:
      - source_labels:
          - __meta_kubernetes_pod_label_app_kubernetes_io_name
          - __meta_kubernetes_pod_container_port_name
        regex: ganger;metrics
        action: keep
      - source_labels: [__meta_kubernetes_pod_phase] # an evicted Pod keeps its address, and would stay down
        regex: Failed|Succeeded
        action: drop
