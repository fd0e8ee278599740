"""The input of the checks: a job at one moment, what others report of it, and what ganger decides.

Start with `case.py`.
"""
