"""`ganger record`: follows a running cluster into a log. Start with `recorder.py`."""
