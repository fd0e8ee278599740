"""The Explanation: what is concluded from the findings, and the words that all views share.

Start with `concluding.py`; `explanation.py` has the fields.
"""
