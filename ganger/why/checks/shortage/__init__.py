"""The arithmetic of a job that lacks room on the nodes. Start with `record.py`.

A scheduling attempt decides whether the job fits. This package only explains a refusal.
"""
