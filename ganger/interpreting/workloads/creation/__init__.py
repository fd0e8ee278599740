"""The creation of Pods in an observed cluster: what it adds to them, and the words in which it refuses.

Start with `missing_pods.py`.
"""
