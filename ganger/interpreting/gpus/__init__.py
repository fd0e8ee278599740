"""Counts the GPUs of a Pod, a template or a node, by model. Start with `counts.py`."""
