"""The rejections that precede scheduling: by a queue, and by the API server. Start with `standing.py`."""
