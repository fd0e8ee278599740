"""The Python interface: `ganger.open`, and what every cluster answers. Start with `cluster_questions.py`."""
