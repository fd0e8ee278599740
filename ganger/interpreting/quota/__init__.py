"""Queues and quota: what Kueue, Volcano and KAI would decide. A second opinion, which admits nothing.

Start with `admission.py` for Kueue, and with `gang_queues.py` for Volcano and KAI.
"""
