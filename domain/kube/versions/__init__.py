"""What differs between Kubernetes 1.35 and 1.38."""
