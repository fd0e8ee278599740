"""Forks: clusters that go on from a moment of a log, and repeat its later requests.

Start with `forks.py`.
"""
