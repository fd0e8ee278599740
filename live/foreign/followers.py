"""The term `followers` of a gang: the Pods that its pending leaders still lack."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

import msgspec

from ganger.domain.state.stored_manifests import MOST_FOLLOWERS
from ganger.live.foreign.gang_members import GangMember
from ganger.live.foreign.gang_owners import GangOwners


def followers_of(
    members: Mapping[GangMember, set[str]], owners: GangOwners, minimum: int
) -> list[dict[str, Any]]:
    """Empty until the gang would have its `minimum` with them, so that not each leader changes the group."""
    leaders = {each.leader: each for each in members if each.leader is not None}
    if not leaders:
        return []
    made = Counter[str | None]()
    for each, pods in members.items():
        made[each.owner] += len(pods) * each.is_active
    terms: list[dict[str, Any]] = []
    for leader in sorted(leaders, key=lambda each: each.name):
        member = leaders[leader]
        if leader.of_set:  # its workers belong to a StatefulSet with its name
            count = leader.size - 1 - made[f"StatefulSet/{leader.name}"]
        else:
            job = owners.progress_of(member.owner_uid)
            count = 0 if job is None else job.wants(0) - made[member.owner]
        if count > 0 and (later := owners.later_than(leader, member.owner_uid)) is not None:
            term: dict[str, Any] = {"leader": leader.name, "count": count}
            if later.topology_key:
                term["topologyKey"] = later.topology_key
            if later.spec:
                term["spec"] = msgspec.json.decode(later.spec)
            terms.append(term)
    expected = sum(each["count"] for each in terms)
    return terms if minimum - made.total() <= expected <= MOST_FOLLOWERS else []
