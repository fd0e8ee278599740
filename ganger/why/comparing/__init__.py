"""Whether `why` gives the same answer for two clusters. Start with `same_answer.py`."""
