"""The plugins about volumes and devices.

Each plugin is a module, and `../registry.py` lists them. Start with `claim_cycle.py`.
"""
