"""IP addresses and CIDR ranges. Source: k8s.io/apiserver, cel/library."""

import re
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface, ip_address, ip_interface

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.library.formatting import quote
from ganger.domain.devices.cel.library.overloads import Signatures, make_succeeds_predicate

type _Address = IPv4Address | IPv6Address
type _Cidr = IPv4Interface | IPv6Interface


def _parse_ip(text: str) -> _Address:
    try:
        address = ip_address(text)
    except ValueError:
        raise SelectorRuntimeError(
            f"IP Address {quote(text)} parse error during conversion from string"
        ) from None
    if "%" in text:
        raise SelectorRuntimeError(f"IP address {quote(text)} with zone value is not allowed")
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        raise SelectorRuntimeError(f"IPv4-mapped IPv6 address {quote(text)} is not allowed")
    return address


def _parse_cidr(text: str) -> _Cidr:
    address, _, bits = text.partition("/")
    if not re.fullmatch("0|[1-9][0-9]{0,2}", bits) or int(bits) > _parse_ip(address).max_prefixlen:
        raise SelectorRuntimeError(
            f"network address parse error during conversion from string: {quote(text)}"
        )
    return ip_interface(text)


def _contains_cidr(outer: _Cidr, inner: _Cidr) -> bool:
    return inner.ip in outer.network and inner.network.prefixlen >= outer.network.prefixlen


def _is_link_local_multicast(address: _Address) -> bool:
    if isinstance(address, IPv4Address):
        return address.packed[:3] == bytes([224, 0, 0])
    return address.is_multicast and address.packed[1] & 0x0F == 2


def _is_global_unicast(address: _Address) -> bool:
    special = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return not special and str(address) != "255.255.255.255"


SIGNATURES: Signatures = {
    "ip string -> ip": _parse_ip,
    "isIP string -> bool": make_succeeds_predicate(_parse_ip),
    "ip.isCanonical string -> bool": lambda text: str(_parse_ip(text)) == text,
    ".family ip -> int": lambda address: address.version,
    ".isUnspecified ip -> bool": lambda address: address.is_unspecified,
    ".isLoopback ip -> bool": lambda address: address.is_loopback,
    ".isLinkLocalUnicast ip -> bool": lambda address: address.is_link_local,
    ".isLinkLocalMulticast ip -> bool": _is_link_local_multicast,
    ".isGlobalUnicast ip -> bool": _is_global_unicast,
    "cidr string -> cidr": _parse_cidr,
    "isCIDR string -> bool": make_succeeds_predicate(_parse_cidr),
    ".containsIP cidr ip -> bool": lambda cidr, address: address in cidr.network,
    ".containsIP cidr string -> bool": lambda cidr, text: _parse_ip(text) in cidr.network,
    ".containsCIDR cidr cidr -> bool": _contains_cidr,
    ".containsCIDR cidr string -> bool": lambda cidr, text: _contains_cidr(cidr, _parse_cidr(text)),
    ".ip cidr -> ip": lambda cidr: cidr.ip,
    ".masked cidr -> cidr": lambda cidr: ip_interface(str(cidr.network)),
    ".prefixLength cidr -> int": lambda cidr: cidr.network.prefixlen,
}
