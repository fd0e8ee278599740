"""`ganger replay`: makes the decisions of a log again, and compares them with the logged decisions.

Start with `replay.py`. It reads a log of `sources.py`, and gets the repeated decisions from
`decision_replayer.py`. `steps.py` puts each batch into words.
"""
