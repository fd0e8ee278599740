"""Uids in little memory: a canonical UUID is kept as its 16 bytes, any other text as it is."""

import re
from functools import lru_cache
from typing import TypeAlias

KeptUid: TypeAlias = bytes | str

_is_canonical = re.compile("[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}").fullmatch


def kept_uid(uid: str) -> KeptUid:
    return bytes.fromhex(uid.replace("-", "")) if _is_canonical(uid) else uid


@lru_cache(maxsize=1024)
def uid_text(kept: KeptUid) -> str:
    if isinstance(kept, str):
        return kept
    digits = kept.hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"
