"""For tests of code that uses ganger: generated clusters and logs, and assertions of determinism.

Needs Hypothesis: `pip install '.[testing]'` in a clone of ganger.

Start with `machine.py`.
"""
