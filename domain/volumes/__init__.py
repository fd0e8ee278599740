"""Volumes and their claims: what scheduling reads of them, and which volume serves which claim.

Start with `facts.py`, then `supply.py`.
"""
