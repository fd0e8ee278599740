"""The details of an object, in the sections of `kubectl describe`."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.cli.console import align
from ganger.cli.source.objects import Shown, labels_of
from ganger.domain.kube.ages import format_age
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.resources import effective_requests, to_quantity
from ganger.history.history import Entry
from ganger.tables.dumping import dump
from ganger.tables.printer_columns import allocatable_of
from ganger.tables.status_words import (
    claims_of,
    first_seen,
    group_of,
    key_of,
    last_seen,
    node_status,
    pod_status,
    policy_of,
    taints_of,
)
from ganger.tables.table_facts import Facts

Fact = tuple[str, str]
"""A label and its text, which may have several lines."""

_INDENT = "  "


class Related(NamedTuple):
    """What belongs to an object: the Pods of a group or on a node, Kubernetes Events, and the end of its
    history."""

    pods: Sequence[Shown]
    events: Sequence[Shown]
    entries: Sequence[Entry]


def describe_lines(kind: Kind, shown: Shown, facts: Facts, related: Related) -> list[str]:
    """`shown` as lines, with the `facts` about it and what is `related`."""
    own = _FACTS.get(kind.name, _no_facts)(shown, facts)
    if claims := "\n".join(claims_of(shown)):
        own.append(("Claims", claims))
    lines = _facts([*_identity(shown, facts), *own])
    if kind.name not in _FACTS:
        lines += _manifest(shown)
    if kind.name == "Node":
        lines += _section("Resources", _resources(shown, facts))
    if kind.name in ("Node", "PodGroup"):
        lines += _section("Pods", _pods(related.pods, namespaces=kind.name == "Node"))
    lines += _section("Conditions", _conditions(shown, facts))
    lines += _events(related.events, facts.now)
    return lines + _section("History", _history(related.entries))


def _identity(shown: Shown, facts: Facts) -> list[Fact]:
    metadata = shown["metadata"]
    found = [("Name", metadata["name"])]
    if metadata.get("namespace"):
        found.append(("Namespace", metadata["namespace"]))
    found.append(("Labels", _pairs(labels_of(shown))))
    found.append(("Annotations", _pairs(metadata.get("annotations") or {}, sign=": ")))
    created = metadata.get("creationTimestamp")
    found.append(("Created", f"{created} ({format_age(created, facts.now)} ago)" if created else "<unknown>"))
    if metadata.get("deletionTimestamp"):
        grace = metadata.get("deletionGracePeriodSeconds")
        found.append(("Terminating", f"until {metadata['deletionTimestamp']} (grace period {grace}s)"))
    return found


def _pod_facts(pod: Shown, facts: Facts) -> list[Fact]:
    spec = pod["spec"]
    gates = [gate["name"] for gate in spec.get("schedulingGates") or ()]
    found = [
        ("Priority", str(spec.get("priority", 0))),
        ("Group", group_of(pod)),
        ("Status", pod_status(pod)),
        ("Node", spec.get("nodeName") or ""),
        ("Scheduler", spec.get("schedulerName") or ""),
        ("Requests", _requests(spec, separator="\n")),
        ("Node-Selectors", _pairs(spec.get("nodeSelector") or {})),
        ("Tolerations", "\n".join(map(_toleration, spec.get("tolerations") or ()))),
    ]
    if gates:
        found.append(("Scheduling Gates", "\n".join(gates)))
    nominated = (pod.get("status") or {}).get("nominatedNodeName")
    return [*found, ("Nominated Node", nominated)] if nominated else found


def _group_facts(group: Shown, facts: Facts) -> list[Fact]:
    spec = group["spec"]
    status = facts.groups[key_of(group)]
    policy, least = policy_of(group)
    if group["kind"] == "PodGroup":
        least_of, members = "Min Count", f"{status.created} created, {status.bound} bound"
    else:
        least_of = "Min Group Count"
        members = f"{status.created} groups, {status.ready} ready, {status.bound} started"
    found = [
        ("Policy", policy),
        (least_of, least),
        ("Members", members),
        ("Status", status.status),
        ("Queue", status.lane),
        ("Priority", str(spec.get("priority", 0))),
    ]
    parent = spec.get("parentCompositePodGroupName")
    return [*found, ("Parent", parent)] if parent else found


def _node_facts(node: Shown, facts: Facts) -> list[Fact]:
    taints = taints_of(node)
    return [("Status", node_status(node)), ("Taints", "\n".join(taints))]


def _no_facts(shown: Shown, facts: Facts) -> list[Fact]:
    return []


_FACTS: Mapping[str, Callable[[Shown, Facts], list[Fact]]] = {
    "Pod": _pod_facts,
    "PodGroup": _group_facts,
    "CompositePodGroup": _group_facts,
    "Node": _node_facts,
}


def _manifest(shown: Shown) -> list[str]:
    """The fields of an object as YAML, without its metadata and conditions."""
    status = {name: value for name, value in (shown.get("status") or {}).items() if name != "conditions"}
    body = {
        **{
            name: value
            for name, value in shown.items()
            if name not in ("apiVersion", "kind", "metadata", "status")
        },
        **({"status": status} if status else {}),
    }
    return dump(body, "yaml").splitlines() if body else []


def _resources(node: Shown, facts: Facts) -> list[tuple[str, ...]]:
    used = facts.used[node["metadata"]["name"]]
    rows = [
        (
            name,
            to_quantity(name, there),
            to_quantity(name, used.get(name, 0)),
            to_quantity(name, there - used.get(name, 0)),
        )
        for name, there in allocatable_of(node).items()
    ]
    return [("Resource", "Allocatable", "Used", "Free"), *rows]


def _pods(pods: Sequence[Shown], *, namespaces: bool) -> list[tuple[str, ...]]:
    if namespaces:
        header: tuple[str, ...] = ("Namespace", "Name", "Status", "Group", "Requests")
        rows = [
            (
                pod["metadata"]["namespace"],
                pod["metadata"]["name"],
                pod_status(pod),
                group_of(pod),
                _requests(pod["spec"]),
            )
            for pod in pods
        ]
        return [header, *rows]
    header = ("Name", "Status", "Node")
    return [
        header,
        *((pod["metadata"]["name"], pod_status(pod), pod["spec"].get("nodeName") or "") for pod in pods),
    ]


def _conditions(shown: Shown, facts: Facts) -> list[tuple[str, ...]]:
    found = (shown.get("status") or {}).get("conditions") or ()
    rows = [
        (
            each.get("type") or "",
            each.get("status") or "",
            format_age(each.get("lastTransitionTime"), facts.now),
            each.get("reason") or "",
            each.get("message") or "",
        )
        for each in found
    ]
    return [("Type", "Status", "Age", "Reason", "Message"), *rows]


def _events(events: Sequence[Shown], now: int) -> list[str]:
    """The Events, as `kubectl describe` prints them."""
    if not events:
        return [f"Events:{_INDENT}<none>"]
    rows = [
        (each["type"], each["reason"], _when(each, now), each["reportingComponent"], each["message"])
        for each in events
    ]
    table = [
        ("Type", "Reason", "Age", "From", "Message"),
        ("----", "------", "----", "----", "-------"),
        *rows,
    ]
    return ["Events:", *(_INDENT + line for line in align(table, gap=_INDENT))]


def _when(event: Shown, now: int) -> str:
    """The age of an Event; if it happened several times, also how often and since when."""
    if "series" not in event:
        return first_seen(event, now)
    return f"{last_seen(event, now)} (x{event['series']['count']} over {first_seen(event, now)})"


def _history(entries: Sequence[Entry]) -> list[tuple[str, ...]]:
    rows = [(str(entry.position), entry.at, entry.type, entry.summary) for entry in entries]
    return [("Position", "Time", "Type", "Summary"), *rows]


def _facts(facts: Sequence[Fact]) -> list[str]:
    """One line for each label, with aligned texts."""
    width = max(len(label) for label, _ in facts) + 3
    lines = []
    for label, found in facts:
        first, *rest = found.splitlines() or ["<none>"]
        lines.append(f"{f'{label}:'.ljust(width)}{first}")
        lines += [" " * width + line for line in rest]
    return lines


def _section(title: str, rows: Sequence[tuple[str, ...]]) -> list[str]:
    """A title and a table; the first of `rows` is its header."""
    if len(rows) == 1:
        return [f"{title}:{_INDENT}<none>"]
    header, *rest = rows
    rule = tuple("-" * len(name) for name in header)
    return [f"{title}:", *(_INDENT + line for line in align([header, rule, *rest]))]


def _requests(spec: Mapping[str, Any], *, separator: str = ", ") -> str:
    """`cpu 8, memory 64Gi, nvidia.com/gpu 1`."""
    requests = effective_requests(spec)
    return separator.join(f"{name} {to_quantity(name, value)}" for name, value in requests.items())


def _pairs(pairs: Mapping[str, Any], *, sign: str = "=") -> str:
    return "\n".join(f"{key}{sign}{value}" for key, value in pairs.items())


def _toleration(toleration: Mapping[str, Any]) -> str:
    """A toleration as in kubectl: `key=value:NoSchedule`, `key:NoExecute op=Exists for 30s`."""
    text = toleration.get("key") or ""
    if toleration.get("value"):
        text += f"={toleration['value']}"
    if toleration.get("effect"):
        text += f":{toleration['effect']}"
    if toleration.get("operator") == "Exists":
        text = f"{text} op=Exists".strip()
    seconds = toleration.get("tolerationSeconds")
    return text if seconds is None else f"{text} for {seconds}s"
