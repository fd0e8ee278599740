"""Cluster traces: nodes and jobs of real clusters as manifests.

A trace is a folder with `nodes.csv` and `jobs.csv`; docs/traces.md describes the columns. A job
with several Pods is a gang, a PodGroup with its Pods. A job with one Pod is a Pod without a group. An empty
field means unknown, never zero.
"""

import csv
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from itertools import chain, islice
from pathlib import Path
from typing import Any

from ganger.domain.admission.names import label
from ganger.domain.errors import GangerError
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.store.errors import BadArchive
from ganger.store.files.compression import as_utf8_stream, read_lines

GPU = "nvidia.com/gpu"
GPU_MODEL = "ganger.dev/gpu-model"
QUEUE = "ganger.dev/queue"
NAMESPACE = "default"
_OWN_NODE_COLUMNS = ("name", "cpu_milli", "memory_mib", "gpu", "gpu_model", "origin")
_MOST_PODS = "110"
_MOST_OF_A_JOB = 100_000
_MOST = 10**10
_LONGEST_DEADLINE = 2**31 - 1
_LONGEST_LINE = 1 << 20
_SEPARATORS = ",;\t|"
_MOST_TITLE_LINES = 20
_NUMBER = re.compile(r"\d{1,20}(?:[.,]00?|(?:[.,]\d{1,20})?[eE]\+?\d\d?)?")
"""Spreadsheets and R also write `8.0`, `8,00` and `1e+05`. `8.000` could be thousands, and is refused."""


class BadTrace(GangerError):
    """A trace is not valid; the message has file, line, column, value and rule."""


@dataclass(frozen=True)
class Job:
    """One job. `submit_s` counts from the trace's own zero; `duration_s` None: it never started."""

    name: str
    submit_s: int
    duration_s: int | None
    pods: int
    min_count: int
    requests: Mapping[str, str]
    gpu_models: tuple[str, ...]
    queue: str | None
    """The part of the cluster in which it must run, if the nodes have such parts."""
    limit_s: int | None = None
    """The activeDeadlineSeconds of its Pods."""
    namespace: str = NAMESPACE

    @property
    def is_gang(self) -> bool:
        return self.pods > 1

    def manifests(self) -> list[dict[str, Any]]:
        """The objects of the job, the group first."""
        if not self.is_gang:
            return [self._pod(self.name)]
        group = {
            "apiVersion": "scheduling.k8s.io/v1beta1",
            "kind": "PodGroup",
            "metadata": {"name": self.name, "namespace": self.namespace},
            "spec": {"schedulingPolicy": {"gang": {"minCount": self.min_count}}},
        }
        return [group, *(self._pod(f"{self.name}-{index}") for index in range(self.pods))]

    def _pod(self, name: str) -> dict[str, Any]:
        resources: dict[str, Any] = {"requests": dict(self.requests)}
        if GPU in self.requests:
            resources["limits"] = {GPU: self.requests[GPU]}
        metadata: dict[str, Any] = {"name": name, "namespace": self.namespace}
        if self.duration_s is not None:
            metadata["annotations"] = {RUN_SECONDS: str(self.duration_s)}
        spec: dict[str, Any] = {"containers": [{"name": "main", "image": "job", "resources": resources}]}
        if self.is_gang:
            spec["schedulingGroup"] = {"podGroupName": self.name}
        if self.limit_s is not None:
            spec["activeDeadlineSeconds"] = self.limit_s
        if self.queue is not None:
            spec["nodeSelector"] = {QUEUE: self.queue}
        if self.gpu_models:
            spec["affinity"] = _one_of_models(self.gpu_models)
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


@dataclass(frozen=True)
class Trace:
    """Nodes as manifests, and jobs in the order of their submission."""

    name: str
    nodes: tuple[dict[str, Any], ...]
    jobs: tuple[Job, ...]


def read_trace(folder: Path) -> Trace:
    """The trace in `folder`. Raises BadTrace if a file is missing or a field is not valid."""
    nodes = tuple(
        _node(row) for row in _rows(folder / "nodes.csv", ("name", "cpu_milli", "memory_mib", "gpu"))
    )
    wanted = ("job", "submit_s", "duration_s", "pods", "min_count", "cpu_milli", "memory_mib", "gpu")
    divided = any(QUEUE in node["metadata"]["labels"] for node in nodes)
    jobs = sorted(
        (_job(row, divided) for row in _rows(folder / "jobs.csv", wanted)),
        key=lambda job: (job.submit_s, job.name),
    )
    return Trace(folder.resolve().name, nodes, tuple(jobs))


class _Row:
    """A line of a CSV file, with its place for errors."""

    def __init__(self, path: Path, line: int, fields: Mapping[str, str | None]) -> None:
        self._place = f"{path}, line {line}"
        self.fields = fields

    def text(self, column: str) -> str:
        value = self.fields.get(column)
        if not value:
            raise BadTrace(f"{self._place}: {column}: must not be empty")
        return value

    def whole(self, column: str, *, least: int = 0, most: int = _MOST) -> int | None:
        """The whole number in `column`; None if the field is empty or the column is missing."""
        value = self.fields.get(column)
        if not value:
            return None
        number = Decimal(value.replace(",", ".")) if _NUMBER.fullmatch(value) else None
        if number is None or not least <= number <= most or number != int(number):
            raise BadTrace(
                f"{self._place}: {column}: {value[:20]!r}: must be a whole number from {least} to {most}"
            )
        return int(number)

    def needed(self, column: str, *, least: int = 0, most: int = _MOST) -> int:
        value = self.whole(column, least=least, most=most)
        if value is None:
            raise BadTrace(f"{self._place}: {column}: must not be empty")
        return value

    def namespace(self) -> str:
        value = self.fields.get("namespace") or NAMESPACE
        if label(value):
            rule = "must be at most 63 lower-case letters, digits and '-', and must not begin or end with '-'"
            raise BadTrace(f"{self._place}: namespace: {value[:70]!r}: {rule}")
        return value

    def labels(self) -> dict[str, str]:
        """The columns without a fixed meaning, as node labels."""
        return {
            f"ganger.dev/{column}": value
            for column, value in self.fields.items()
            if column not in _OWN_NODE_COLUMNS and value
        }


def _rows(path: Path, columns: tuple[str, ...]) -> Iterator[_Row]:
    try:
        with path.open("rb") as file:
            parts = read_lines(as_utf8_stream(file), most=_LONGEST_LINE)
            lines = (line.decode() for part in parts for line in part.splitlines(keepends=True))
            first = list(islice(lines, _MOST_TITLE_LINES + 1))
            before, separator, names = _header(path, first, columns)
            reader = csv.reader(chain(first[before + 1 :], lines), delimiter=separator, skipinitialspace=True)
            for row in reader:
                line, cells = before + 1 + reader.line_num, [cell.strip() for cell in row]
                if any(cells[len(names) :]):
                    raise BadTrace(
                        f"{path}, line {line}: has {len(cells)} fields, the header has {len(names)}"
                    )
                if any(cells):
                    yield _Row(
                        path, line, {name: cell for name, cell in zip(names, cells, strict=False) if name}
                    )
    except (csv.Error, BadArchive) as error:
        raise BadTrace(f"{path}: {error}") from error
    except UnicodeDecodeError as error:
        raise BadTrace(f"{path}: must be UTF-8 text") from error
    except OSError as error:
        raise BadTrace(f"{path}: {error.strerror}") from error


def _header(path: Path, lines: list[str], columns: tuple[str, ...]) -> tuple[int, str, list[str]]:
    """How many of `lines` stand before the header with `columns`, its separator, and the names in it."""
    fewest_missing = list(columns)
    for before, line in enumerate(lines):
        for separator in _SEPARATORS:
            cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True), [])
            written = ["_".join(cell.split()) for cell in cells]
            names = [name.lower().replace("-", "_") for name in written]
            missing = [column for column in columns if column not in names]
            if missing:
                fewest_missing = min(fewest_missing, missing, key=len)
                continue
            # Other columns of nodes become labels, which keep their spelling if the needed ones are exact.
            if "job" not in columns and set(columns) <= set(written):
                known = (*_OWN_NODE_COLUMNS, "queue")
                names = [name if name in known else own for name, own in zip(names, written, strict=True)]
            if twice := sorted({name for name in names if name and names.count(name) > 1}):
                raise BadTrace(f"{path}, line {before + 1}: column {', '.join(twice)} is there twice")
            return before, separator, names
    raise BadTrace(f"{path}: missing column {', '.join(fewest_missing)}")


def _node(row: _Row) -> dict[str, Any]:
    name = row.text("name")
    allocatable = {"pods": _MOST_PODS, **_resources(row)}
    labels = {"kubernetes.io/hostname": name, **row.labels()}
    model = row.fields.get("gpu_model")
    if model:
        labels[GPU_MODEL] = model
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "status": {"allocatable": allocatable},
    }


def _job(row: _Row, divided: bool) -> Job:
    pods = row.needed("pods", least=1, most=_MOST_OF_A_JOB)
    min_count = row.needed("min_count", least=1)
    models = row.fields.get("gpu_model") or ""
    return Job(
        name=row.text("job"),
        submit_s=row.needed("submit_s"),
        duration_s=row.whole("duration_s"),
        pods=pods,
        min_count=min_count,
        requests=_resources(row),
        gpu_models=tuple(models.split("|")) if models else (),
        queue=(row.fields.get("queue") or None) if divided else None,
        limit_s=row.whole("limit_s", least=1, most=_LONGEST_DEADLINE),
        namespace=row.namespace(),
    )


def _resources(row: _Row) -> dict[str, str]:
    """Amounts as quantities. A share of a GPU counts as a whole one, since Pods can only request whole
    GPUs."""
    found = {}
    cpu, memory, gpu = row.whole("cpu_milli"), row.whole("memory_mib"), row.whole("gpu")
    if cpu is not None:
        found["cpu"] = f"{cpu}m"
    if memory is not None:
        found["memory"] = f"{memory}Mi"
    if gpu:
        found[GPU] = str(gpu)
    return found


def _one_of_models(models: tuple[str, ...]) -> dict[str, Any]:
    expression = {"key": GPU_MODEL, "operator": "In", "values": list(models)}
    terms = [{"matchExpressions": [expression]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
