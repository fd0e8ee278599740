"""How many GPUs of which model a Pod, a template or a node has. Start with `counts.py`."""
