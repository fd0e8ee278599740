"""Whether the kubelet starts the containers of bound Pods.

`../registry.py` lists the checks of this stage in their order.
"""
