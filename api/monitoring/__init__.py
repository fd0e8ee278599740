"""Metrics for Prometheus and probes for the kubelet, of recorders and servers. Start with `metrics.py`."""
