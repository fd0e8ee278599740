"""Reads the Leases on which `ganger schedule` may have published its policy."""

import re
from collections.abc import Iterator
from http import HTTPStatus
from typing import Final

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.observing.observer import Observation
from ganger.domain.workloads.foreign.registry import adapter_with_scheduler
from ganger.domain.workloads.read_kinds.keeping import as_json
from ganger.domain.workloads.read_kinds.published_policy import LEASE, LEASES, POLICY
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.reading.files import Moment, Tally

_SCHEDULER_NAME: Final = re.compile(rb'"schedulerName":\s*"([a-z0-9][a-z0-9.-]*)"')
_MOST_LEASES: Final = 10


def with_scheduler_leases(client: ApiClient, moments: Iterator[Moment], tally: Tally) -> Iterator[Moment]:
    """`moments`, then the Lease of each unknown scheduler of their Pods, if it has a policy.

    An answer that lacks a Lease says so itself, so one that is missing or forbidden needs no note.
    """
    names, at = dict[str, None](), 0
    for moment in moments:
        at = moment.at
        yield moment
        if moment.seen.kind == POD.name and (found := _SCHEDULER_NAME.search(as_json(moment.seen.object))):
            names[found[1].decode()] = None
    unknown = [name for name in names if name != DEFAULT_SCHEDULER and adapter_with_scheduler(name) is None]
    for name in unknown[:_MOST_LEASES]:
        try:
            lease = client.read(f"{LEASES}/{name}", msgspec.Raw)
        except RequestRefused as error:
            if error.code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
                tally.notes.append(f"the Lease of the scheduler {name} could not be read: {error}")
            continue
        if POLICY.encode() in bytes(lease):
            seen = Observation("ADDED", LEASE.kind.group, LEASE.kind.name, lease, version=LEASE.kind.version)
            yield Moment(at, seen, f"{LEASE.kind.resource} {name}")
