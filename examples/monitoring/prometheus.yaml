# For a Prometheus in the cluster: scrape the recorder of deploy/, also while it is not ready.
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: ganger-recorder
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: [ganger]}
    relabel_configs:
      - source_labels:
          - __meta_kubernetes_pod_label_app_kubernetes_io_name
          - __meta_kubernetes_pod_container_port_name
        regex: ganger;metrics
        action: keep
