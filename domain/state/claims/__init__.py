"""The volumes and devices of a State: who claims them, and what decisions do to them.

Start with `claim_index.py`.
"""
