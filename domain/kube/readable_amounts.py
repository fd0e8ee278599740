"""Amounts of resources as people write them: `191.2 cpu`, `1956 GiB memory`, `8 nvidia.com/gpu`."""

from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.resources import CPU, Amount, is_measured_in_bytes, to_quantity

_DIGITS = 4
"""Fractions are rounded to so many digits. Whole numbers retain all of theirs."""

_UNITS = (("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10))


def format_amount(resource: str, amount: Amount) -> str:
    """Format a resource amount for people, without the resource's name: `191.2` or `1956 GiB`."""
    whole = int(amount)
    if resource == CPU:
        return _format_rounded(whole, 1000)
    if not is_measured_in_bytes(resource):
        return str(whole)
    unit, size = next((each for each in _UNITS if whole >= each[1]), ("bytes", 1))
    return f"{_format_rounded(whole, size)} {unit}" if whole else "0"


def format_amount_pair(resource: str, one: Amount, other: Amount) -> tuple[str, str]:
    """Format two amounts for a comparison. Exact values are used if rounding would hide a difference."""
    texts = format_amount(resource, one), format_amount(resource, other)
    if texts[0] == texts[1] and int(one) != int(other):
        return to_quantity(resource, one), to_quantity(resource, other)
    return texts


def readable_quantity(resource: str, quantity: str) -> str:
    """Format a Kubernetes quantity for people: `191.2` of cpu, `1956 GiB` of memory."""
    return format_amount(resource, int(parse_quantity(quantity) * (1000 if resource == CPU else 1)))


def round_up_to_quota_unit(resource: str, amount: int) -> int:
    """Round `amount` up to what a person would write as a quota: whole cpus, and whole GiB."""
    unit = 1000 if resource == CPU else 2**30 if is_measured_in_bytes(resource) else 1
    return -(-amount // unit) * unit


def gpus_first_key(resource: str) -> tuple[int, str]:
    """The sort key by which GPUs and the like come first, then other extended resources, then cpu and
    memory."""
    if is_accelerator(resource):
        return 0, resource
    return (1 if "/" in resource else 2), resource


def _format_rounded(amount: int, unit: int) -> str:
    """Format `amount / unit` to four digits, rounding half up, without trailing zeros in the fraction."""
    decimals = max(_DIGITS - len(str(amount // unit)), 0)
    scaled = (amount * 10**decimals + unit // 2) // unit
    whole, fraction = divmod(scaled, 10**decimals)
    return f"{whole}.{fraction:0{decimals}}".rstrip("0").rstrip(".") if decimals and fraction else str(whole)
