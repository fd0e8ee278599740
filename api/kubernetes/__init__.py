"""Kubernetes' own API: objects, lists, watches, patches, tables and OpenAPI. Start with `resource.py`."""
