"""What recorders and servers tell Prometheus and the kubelet. Start with `metrics.py`."""
