"""What a recorder tells Prometheus and the kubelet."""
