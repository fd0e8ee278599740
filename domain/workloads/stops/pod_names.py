"""Decides by its name whether a Pod was a job's. Of a deleted Pod, a dump has only the name in its Events."""

import re
from collections.abc import Iterator
from typing import Final

from ganger.domain.workloads.jobs.job_view import JobView
from ganger.domain.workloads.jobs.reader import JobPart

_RANDOM: Final = "[a-z0-9]{5}"
_INDEX: Final = r"(?P<index>\d{1,9})"
_MAX_GENERATED_PREFIX: Final = 58


class PodNames:
    """The names that the controllers of a job can give to its Pods."""

    def __init__(self, job: JobView) -> None:
        self._patterns = [
            (re.compile(pattern), (part.manifest or {}).get("spec", {}).get("completions"))
            for part in job.parts
            for pattern in _patterns_of(part)
        ]

    def __contains__(self, name: str) -> bool:
        for pattern, completions in self._patterns:
            if match := pattern.fullmatch(name):
                index = match.groupdict().get("index")
                if index is None or not isinstance(completions, int) or int(index) < completions:
                    return True
        return False


def _patterns_of(part: JobPart) -> Iterator[str]:
    name = re.escape(part.ref.name)
    spec = (part.manifest or {}).get("spec", {})
    roles = [re.escape(role.name.lower()) for role in part.facts.roles] if part.facts else []
    match part.ref.kind:
        case "Job" if spec.get("completionMode") == "Indexed":
            yield f"{name}-{_INDEX}-{_RANDOM}"
        case "Job" | "ReplicaSet" | "DaemonSet" if "tasks" not in spec:
            yield re.escape(f"{part.ref.name}-"[:_MAX_GENERATED_PREFIX]) + _RANDOM
        case "StatefulSet":
            yield rf"{name}-\d+"
        case "LeaderWorkerSet":
            yield rf"{name}-\d+(-\d+)?"
        case "JobSet":
            yield from (rf"{name}-{role}-\d+-\d+-{_RANDOM}" for role in roles)
        case "RayCluster":
            yield f"{name}-head(-{_RANDOM})?"
            yield from (f"{name}-({role}-worker|worker-{role})-{_RANDOM}" for role in roles)
        case "SparkApplication":
            yield rf"{name}-(driver|[0-9a-f]{{4,}}-exec-\d+)"
        case _:
            yield from (rf"{name}-{role}-\d+" for role in roles)
