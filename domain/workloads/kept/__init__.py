"""The fields of real objects that a log keeps. Start with `kept_objects.py`."""
