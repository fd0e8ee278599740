"""Whether the kubelet starts the containers of bound Pods."""
