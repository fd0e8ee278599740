"""Adds to an allocation what drivers read and the log does not keep. Source: kube-scheduler's allocator."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.volumes.facts import Json


def served_requests(claim: Json, allocation: Json) -> dict[str, Json]:
    """The requests of `claim` which have devices, by name; an alternative as `request/alternative`."""
    requests = {}
    for request in _devices(claim).get("requests") or ():
        requests[request["name"]] = request.get("exactly") or {}
        requests |= {f"{request['name']}/{one['name']}": one for one in request.get("firstAvailable") or ()}
    return {each["request"]: requests[each["request"]] for each in allocation["devices"]["results"]}


def with_driver_config(allocation: Json, claim: Json, classes: Mapping[str, Json]) -> dict[str, Any]:
    """`allocation` with the config of the classes, then that of the claim: drivers let the later one win."""
    served = served_requests(claim, allocation)
    by_class: dict[str, list[str]] = {}
    for name, request in served.items():
        by_class.setdefault(request["deviceClassName"], []).append(name)
    config = [
        {**entry, "source": "FromClass", "requests": names}
        for device_class, names in by_class.items()
        for entry in classes[device_class]["spec"].get("config") or ()
    ]
    named = {*served, *(name.partition("/")[0] for name in served)}
    config += (
        {**entry, "source": "FromClaim"}
        for entry in _devices(claim).get("config") or ()
        if not entry.get("requests") or named.intersection(entry["requests"])
    )
    results = [
        {**each, "tolerations": tolerated}
        if (tolerated := served[each["request"]].get("tolerations"))
        else each
        for each in allocation["devices"]["results"]
    ]
    return {**allocation, "devices": {"results": results, "config": config}}


def _devices(claim: Json) -> Json:
    return claim["spec"].get("devices") or {}
