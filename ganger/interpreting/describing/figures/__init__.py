"""The data types of the placement analysis, which answers contain unchanged. Start with `verdicts.py`.

msgspec encodes them as the JSON that users read, in camelCase. `summary` and the `message` of a shape are
Kubernetes' texts byte for byte. ganger's own statements are in other fields. Amounts are Kubernetes
quantities, times are RFC 3339 with microseconds.
"""
