"""The Python interface: `ganger.open`, over the code of the commands. Start with `opening.py`."""
