"""The volume claims and device claims of a State: which Pods use them, and how decisions change them.

Start with `claim_index.py`.
"""
