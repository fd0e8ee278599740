"""The scheduling plugins: filters and scores.

Each plugin is a module, and `registry.py` lists them in their order. Start with `plugin.py`.
"""
