"""The simulated controllers of volumes and device claims.

Each controller is a module, and `manager.py` lists them. Start with `controller.py`.
"""
