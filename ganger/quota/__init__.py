"""`ganger quota`: the queues of Kueue, Volcano and KAI, and the jobs that use them. Start with `tree.py`."""
