"""Whether the kubelet starts the containers of bound Pods.

`checks/registry.py` lists the checks of this stage in their order.
"""
