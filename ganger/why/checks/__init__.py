"""The checks: the causes that stop a job on its way from its controller to a running container.

Each stage has a folder, and shares `common/` and `awaited/` with the others. Start with `runner.py`;
`registry.py` lists all checks.
"""
