"""The history of a job or an object, for the question of an audit: what happened, and why.

Start with `story.py`.
"""
