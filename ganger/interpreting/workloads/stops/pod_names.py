"""Decides by its name whether a Pod was a job's. Of a deleted Pod, a dump has only the name in its Events.

Sources for long names: `podGenerateNameWithIndex` of the Job controller, and `PodGenerateName` of KubeRay.
"""

import re
from collections.abc import Iterator
from typing import Final

from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import JobPart

_WORD: Final = "(?=[a-z]{5})(?=.*[aeiouy])(?=.*[g-z])"
_RANDOM: Final = f"(?!{_WORD})[a-z0-9]{{5}}"
"""A generated suffix has no vowels, so `train-debug` is no Pod of Job train. A hex number is no word."""
_MAX_RAY_PREFIX: Final = 50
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
    role_names = [role.name.lower() for role in part.facts.roles] if part.facts else []
    roles = [re.escape(role) for role in role_names]
    match part.ref.kind:
        case "Job" if spec.get("completionMode") == "Indexed":
            for digits in range(1, len(str(spec.get("completions"))) + 1):
                prefix = re.escape(part.ref.name[: _MAX_GENERATED_PREFIX - len("--") - digits])
                yield rf"{prefix}-(?P<index>\d{{{digits}}})-{_RANDOM}"
        case "Job" | "ReplicaSet" | "DaemonSet" if "tasks" not in spec:
            yield re.escape(f"{part.ref.name}-"[:_MAX_GENERATED_PREFIX]) + _RANDOM
        case "StatefulSet":
            yield rf"{name}-\d+"
        case "LeaderWorkerSet":
            yield rf"{name}-\d+(-\d+)?"
        case "JobSet":
            yield from (rf"{name}-{role}-\d+-\d+-{_RANDOM}" for role in roles)
        case "RayCluster":
            yield f"{re.escape(part.ref.name[:_MAX_RAY_PREFIX])}-head(-{_RANDOM})?"
            for role in role_names:
                prefix = re.escape(f"{part.ref.name}-{role}"[:_MAX_RAY_PREFIX])
                yield f"({prefix}-worker|{name}-worker-{re.escape(role)})-{_RANDOM}"
        case "SparkApplication":
            yield rf"{name}-(driver|[0-9a-f]{{4,}}-exec-\d+)"
        case _:
            yield from (rf"{name}-{role}-\d+" for role in roles)
