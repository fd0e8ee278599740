"""`ganger plan`: a load is run again, with other nodes or another policy. Start with `plan.py`."""
