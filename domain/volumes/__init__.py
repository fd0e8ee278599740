"""Volumes and their claims: the fields that scheduling reads, and which volume serves which claim.

Start with `facts.py`, then `supply.py`.

Small differences from kube-scheduler 1.37.2:

- Once an existing volume is chosen for a claim, all members with that claim must reach it. kube-scheduler
  may plan a second volume.
- If a claim keeps a Pod off all nodes, the message lacks the stray `not found`.
- A refused Pod is retried after any change of a CSINode.
"""
