"""Puts a shortage into words. The terminal, the page, stories and `whatif` all show these sentences.

Start with `summary.py`, which builds its sentence from `subject.py`, `need.py` and `room.py`. `details.py`
has the lines below that sentence.
"""
