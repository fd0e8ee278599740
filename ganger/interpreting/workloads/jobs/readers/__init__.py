"""The readers, one module for each project that defines kinds of job. Start with `batch.py`."""
