"""Renames what Kubernetes would refuse in a trace. Different names stay different."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from ganger.domain.kube.wording import count_noun
from ganger.interpreting.admission.names import label_value_errors, subdomain_errors
from ganger.simulate.team_names import to_dns_label
from ganger.simulate.trace_jobs import TraceJob
from ganger.simulate.traces import Trace

_HOSTNAME: Final = "kubernetes.io/hostname"
_MAX_STEM: Final = 55
"""Leaves room for a number in the 63 characters of a label."""
_MAX_JOB_NAME: Final = 246
"""Leaves room for the index of a Pod."""


def with_valid_names(trace: Trace) -> Trace:
    """Return a trace whose objects can be created, with a note for each sort of name that has changed."""
    metadata = [node["metadata"] for node in trace.nodes]
    labels = [pair for each in metadata for pair in each.get("labels", {}).items() if pair[0] != _HOSTNAME]
    selected = (text for job in trace.jobs for text in (job.queue, *job.gpu_models) if text is not None)
    nodes = _renames((each["name"] for each in metadata), _is_node_name)
    columns = _renames((_split_key(key)[1] for key, _ in labels), _is_label_value)
    values = _renames((*(value for _, value in labels), *selected), _is_label_value)

    def rename_node(node: dict[str, Any]) -> dict[str, Any]:
        name, own = nodes.get(node["metadata"]["name"], node["metadata"]["name"]), {}
        for key, value in node["metadata"].get("labels", {}).items():
            prefix, column = _split_key(key)
            own[prefix + columns.get(column, column)] = name if key == _HOSTNAME else values.get(value, value)
        return {**node, "metadata": {**node["metadata"], "name": name, "labels": own}}

    jobs = tuple(
        replace(
            job,
            name=name,
            queue=job.queue and values.get(job.queue, job.queue),
            gpu_models=tuple(values.get(each, each) for each in job.gpu_models),
        )
        for job, name in zip(trace.jobs, _job_names(trace.jobs), strict=True)
    )
    notes = (
        *_note("node", list(nodes.items())),
        *_note("label", [*columns.items(), *values.items()]),
        *_note("job", [(a.name, b.name) for a, b in zip(trace.jobs, jobs, strict=True) if a.name != b.name]),
    )
    return replace(trace, nodes=tuple(map(rename_node, trace.nodes)), jobs=jobs, notes=trace.notes + notes)


class _FreeNames:
    """Makes valid names that are not `taken`: `Room 4` becomes `room-4`, or else `room-4.2`."""

    def __init__(self, taken: Iterable[str] = ()) -> None:
        self.taken = set(taken)
        self._tries = Counter[str]()

    def take_like(self, text: str) -> str:
        name = stem = to_dns_label(text)[:_MAX_STEM].rstrip("-") or "unnamed"
        while name in self.taken:
            self._tries[stem] += 1
            name = f"{stem}.{self._tries[stem] + 1}"
        self.taken.add(name)
        return name


def _renames(texts: Iterable[str], is_valid: Callable[[str], bool]) -> dict[str, str]:
    distinct = dict.fromkeys(texts)
    free = _FreeNames(filter(is_valid, distinct))
    return {text: free.take_like(text) for text in distinct if not is_valid(text)}


def _job_names(jobs: Sequence[TraceJob]) -> list[str]:
    """Return a name for each job that runs, which no other job or Pod of its namespace has."""
    names = [job.name for job in jobs]
    free = {namespace: _FreeNames() for namespace in {job.namespace for job in jobs}}
    started = [(number, job) for number, job in enumerate(jobs) if job.duration_s is not None]
    for is_gang in (True, False):  # the Pods of gangs take names, too
        of_sort, refused = [(number, job) for number, job in started if job.is_gang == is_gang], []
        for number, job in of_sort:
            taken = free[job.namespace].taken
            if job.name in taken or len(job.name) > _MAX_JOB_NAME or subdomain_errors(job.name):
                refused.append((number, job))
            else:
                taken.add(job.name)
        for number, job in refused:
            names[number] = free[job.namespace].take_like(job.name)
        for number, job in of_sort if is_gang else ():
            free[job.namespace].taken.update(f"{names[number]}-{index}" for index in range(job.pods))
    return names


def _split_key(key: str) -> tuple[str, str]:
    """Split a label's key behind its domain. The name of a column can have further slashes."""
    start = key.find("/") + 1
    return key[:start], key[start:]


def _is_label_value(text: str) -> bool:
    return not label_value_errors(text)


def _is_node_name(text: str) -> bool:
    return _is_label_value(text) and not subdomain_errors(text)


def _note(noun: str, renamed: Sequence[tuple[str, str]]) -> Iterator[str]:
    for old, new in renamed[:1]:
        yield f"renamed {count_noun(len(renamed), noun)} to be valid and unique: {old[:70]!r} becomes {new}"
