"""What keeps a long log small: compressed lines, pruning, and a report of sizes. Start with `pruning.py`."""
