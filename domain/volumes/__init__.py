"""Volumes and their claims: the fields that scheduling reads, and which volume serves which claim.

Start with `facts.py`, then `supply.py`.
"""
