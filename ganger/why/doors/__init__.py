"""What one folder needs of the inner modules of `why`. Each module is named for the folder that it serves.

A door imports only what the commands of its folder load anyway, and its `__all__` lists what it offers.
`queue.py` is a small example.
"""
