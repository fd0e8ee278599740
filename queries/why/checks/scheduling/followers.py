"""Under the policy `gpu`, a leader is tried with the Pods that its operator makes once it has a node."""

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding
from ganger.domain.kube.wording import so_many
from ganger.domain.scheduling.gpu.followers import with_stand_ins
from ganger.domain.scheduling.gpu.holds import fits_when_others_end
from ganger.queries.why.case.scheduling_unit import SchedulingUnit
from ganger.queries.why.checks.scheduling.free_room import FreeRoom


def with_followers(unit: SchedulingUnit, found: Finding) -> Finding:
    """`found`, a refusal, which says so if its figures count Pods that do not exist yet."""
    every = with_stand_ins(unit.state, unit.group, unit.pods)
    if len(every) == len(unit.pods):
        return found
    followers = so_many(len(every) - len(unit.pods), "Pod")
    could_fit = unit.entity is not None and fits_when_others_end(unit.state, unit.entity)
    has_places = FreeRoom(unit.state, is_empty=True).places(every) >= len(every)
    return replace(
        found,
        summary=("its leader and the Pods that follow it do not fit",),
        clauses=(*found.clauses, (f"this counts {followers} to be made once the leader has a node",)),
        held_by_others=could_fit or (None if has_places else False),
    )
