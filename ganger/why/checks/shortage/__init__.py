"""The arithmetic of a job that lacks room on the nodes. Start with `record.py`.

A scheduling attempt decides whether the job fits. This package only explains a refusal.

A failed attempt reports only the first Pod that did not fit, which is often not why the job waits. Each count
here is an upper bound on the room, so a count that is too small on empty nodes is a proof.
"""
