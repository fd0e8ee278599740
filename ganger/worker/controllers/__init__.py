"""The simulated controllers of volumes, device claims, labelled gangs and Namespaces.

Each controller is a module, and `manager.py` lists them. Start with `controller.py`.
"""
