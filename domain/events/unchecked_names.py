"""Names in fields that Kubernetes does not check, such as annotations and owner references.

They become parts of subjects. Those are split at slashes, and hidden from other tenants by their form.
"""

import re
from typing import Final

_LONGEST: Final = 400
"""More than the name of an object and the value of a label have together."""

_NOT_IN_A_NAME: Final = re.compile(r"[^\w.-]|^[.-]|^$", re.ASCII)
_KIND: Final = re.compile(r"[A-Z][A-Za-z0-9]{0,62}")


def sanitize_name(text: str) -> str:
    """Replace the characters that are invalid in an object name with `_`, which no real group name has."""
    return _NOT_IN_A_NAME.sub("_", text[:_LONGEST])


def sanitize_owner_kind(text: str) -> str:
    """Return the text if it looks like a Kubernetes kind, else the placeholder `Owner`."""
    return text if _KIND.fullmatch(text) else "Owner"
