"""What one folder needs of the inner modules of `why`. Each module is named for the folder that imports it.

A door imports only what its folder loads anyway. Its `__all__` lists what it offers.
"""
