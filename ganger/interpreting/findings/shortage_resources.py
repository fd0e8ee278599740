"""The names under which a shortage counts host ports and DRA devices, which no Node lists as resources.

They have a space, so no resource of Kubernetes has such a name.
"""

from typing import Final

from ganger.domain.kube.host_ports import ANY_ADDRESS, HostPort

_PORT_PREFIX: Final = "host port "
_DEVICES_SUFFIX: Final = " devices"


def host_port_resource(port: HostPort) -> str:
    """Return a name such as `host port TCP 29500`."""
    address = "" if port.address == ANY_ADDRESS else f" of {port.address}"
    return f"{_PORT_PREFIX}{port.protocol} {port.port}{address}"


def device_resource(device_class: str, *, is_narrowed: bool) -> str:
    """Return a name such as `gpu.nvidia.com devices`. A narrowed request accepts only some of the class."""
    return f"{'matching ' if is_narrowed else ''}{device_class}{_DEVICES_SUFFIX}"


def is_host_port(resource: str) -> bool:
    return resource.startswith(_PORT_PREFIX)


def is_devices(resource: str) -> bool:
    return resource.endswith(_DEVICES_SUFFIX)


def is_unlisted(resource: str) -> bool:
    return is_host_port(resource) or is_devices(resource)


def amount_with_name(amount: str, resource: str) -> str:
    """Return a text such as `8 cpu`, `1 gpu.nvidia.com device` or `host port TCP 29500`."""
    if amount == "1" and is_host_port(resource):
        return resource
    if amount == "1" and is_devices(resource):
        return f"1 {resource.removesuffix('s')}"
    return f"{amount} {resource}"
