"""The tree of queues of Kueue, Volcano and KAI: quota, use, and which jobs use it. Start with `tree.py`."""
