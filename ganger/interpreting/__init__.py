"""Interprets what comes into the log and what is in it: manifests, the objects of real clusters and of
other systems, and events and findings in words.

It is pure like `domain/`: no IO, no clock, no randomness. But no change here can alter the fold or a decision
of an existing log. Start with `admission/admit.py` or `observing/`.
"""
