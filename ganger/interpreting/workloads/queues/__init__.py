"""The queues of Kueue, Volcano and KAI, read from a State. Start with `gang_queues.py`."""
