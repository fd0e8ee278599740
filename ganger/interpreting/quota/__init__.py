"""Queues and quota: what Kueue, Volcano and KAI would decide. A second opinion, which admits nothing.

Start with `admission.py` for Kueue, and with `gang_queues.py` for Volcano and KAI.

Kueue's messages are not enough: they name one shortage, can be outdated, and cannot test a remedy. The model
sorts by name where Kueue iterates over a Go map, tries within one cycle all flavors that Kueue would try in
later cycles, and lets a preemptor win the race with its victims for the freed quota.
"""
