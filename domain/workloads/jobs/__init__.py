"""Jobs: what made Pods, as people know it. Each kind of job has one reader. Start with `reader.py`."""
