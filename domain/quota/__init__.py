"""Queues and quota: what Kueue, Volcano and KAI would decide. A second opinion, which admits nothing."""
