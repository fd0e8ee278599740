"""The texts that commands print: one module for each view. Start with `lines.py`, which builds them."""
