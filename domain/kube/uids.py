"""Uids in little memory: a canonical UUID is stored as its 16 bytes, any other text as it is."""

import hashlib
import re

from ganger.domain.caches import bounded_cache

PackedUid = bytes | str

_URL_NAMESPACE = bytes.fromhex("6ba7b8119dad11d180b400c04fd430c8")

_is_canonical = re.compile("[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}").fullmatch


def pack_uid(uid: str) -> PackedUid:
    return bytes.fromhex(uid.replace("-", "")) if _is_canonical(uid) else uid


@bounded_cache(1024, key_bytes=256)
def unpack_uid(packed: PackedUid) -> str:
    if isinstance(packed, str):
        return packed
    digits = packed.hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


def uid_for_name(name: str) -> str:
    """Return a name's version 5 UUID (RFC 9562). Avoids `uuid`, a module with side effects."""
    digest = bytearray(hashlib.sha1(_URL_NAMESPACE + name.encode(), usedforsecurity=False).digest()[:16])
    digest[6], digest[8] = digest[6] & 0x0F | 0x50, digest[8] & 0x3F | 0x80
    return unpack_uid(bytes(digest))
