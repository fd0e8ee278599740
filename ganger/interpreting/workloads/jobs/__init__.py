"""Jobs: the objects that users submit to make Pods. Each kind has one reader. Start with `reader.py`."""
