"""Opens a source, and answers questions in the words that users write, for the command and for Python.

Nothing here knows a terminal: see `notes.py`. Start with `local_questions.py`.
"""
