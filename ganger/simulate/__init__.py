"""`ganger simulate` and `ganger test`: runs traces and scenarios through the real program.

Start with `simulate.py` for traces, and with `scenarios.py` for scenarios.
"""
