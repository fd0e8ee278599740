"""The trimming of real objects to the fields that a log stores. Start with `trimmed_objects.py`."""
