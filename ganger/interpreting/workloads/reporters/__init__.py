"""Programs that report on Pods. The words of each are parsed in its module, and nowhere else.

Start with `kubelet.py`.
"""
