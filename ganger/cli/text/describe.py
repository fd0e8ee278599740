"""The details of an object, in the sections of `kubectl describe`."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.cli.console import align_columns
from ganger.cli.source.objects import ApiObject, labels_of
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.resources import effective_requests, to_quantity
from ganger.history.history import HistoryEntry
from ganger.tables.object_output import format_json_or_yaml
from ganger.tables.printer_columns import allocatable_of
from ganger.tables.status_words import (
    describe_pvcs_and_device_claims,
    first_seen_age,
    format_taints,
    key_of,
    last_seen_age,
    node_status,
    pod_group_name,
    pod_status,
    policy_and_min_count_cells,
)
from ganger.tables.table_facts import TableFacts
from ganger.text.ages import format_age

LabelledField = tuple[str, str]
"""A label and its text, which may have several lines."""

_INDENT = "  "


class RelatedItems(NamedTuple):
    """The Pods of a group or on a node, an object's Kubernetes Events, and its last history entries."""

    pods: Sequence[ApiObject]
    events: Sequence[ApiObject]
    entries: Sequence[HistoryEntry]


def kubectl_describe_lines(
    kind: Kind, shown: ApiObject, facts: TableFacts, related: RelatedItems
) -> list[str]:
    kind_fields = _FIELDS_BY_KIND.get(kind.name, _empty_label_value_pairs)(shown, facts)
    if claims := "\n".join(describe_pvcs_and_device_claims(shown)):
        kind_fields.append(("Claims", claims))
    lines = _aligned_field_lines([*_metadata_label_value_pairs(shown, facts), *kind_fields])
    if kind.name not in _FIELDS_BY_KIND:
        lines += _manifest_yaml_lines(shown)
    if kind.name == "Node":
        lines += _titled_table_lines("Resources", _node_resource_rows(shown, facts))
    if kind.name in ("Node", "PodGroup"):
        lines += _titled_table_lines("Pods", _pod_rows(related.pods, namespaces=kind.name == "Node"))
    lines += _titled_table_lines("Conditions", _condition_rows(shown, facts))
    lines += _event_lines(related.events, facts.now)
    return lines + _titled_table_lines("History", _history_rows(related.entries))


def _metadata_label_value_pairs(shown: ApiObject, facts: TableFacts) -> list[LabelledField]:
    metadata = shown["metadata"]
    fields = [("Name", metadata["name"])]
    if metadata.get("namespace"):
        fields.append(("Namespace", metadata["namespace"]))
    fields.append(("Labels", _format_key_values(labels_of(shown))))
    fields.append(("Annotations", _format_key_values(metadata.get("annotations") or {}, sign=": ")))
    created = metadata.get("creationTimestamp")
    fields.append(
        ("Created", f"{created} ({format_age(created, facts.now)} ago)" if created else "<unknown>")
    )
    if metadata.get("deletionTimestamp"):
        grace = metadata.get("deletionGracePeriodSeconds")
        fields.append(("Terminating", f"until {metadata['deletionTimestamp']} (grace period {grace}s)"))
    return fields


def _pod_label_value_pairs(pod: ApiObject, facts: TableFacts) -> list[LabelledField]:
    spec = pod["spec"]
    gates = [gate["name"] for gate in spec.get("schedulingGates") or ()]
    fields = [
        ("Priority", str(spec.get("priority", 0))),
        ("Group", pod_group_name(pod)),
        ("Status", pod_status(pod)),
        ("Node", spec.get("nodeName") or ""),
        ("Scheduler", spec.get("schedulerName") or ""),
        ("Requests", _format_requests(spec, separator="\n")),
        ("Node-Selectors", _format_key_values(spec.get("nodeSelector") or {})),
        ("Tolerations", "\n".join(map(_format_toleration, spec.get("tolerations") or ()))),
    ]
    if gates:
        fields.append(("Scheduling Gates", "\n".join(gates)))
    nominated = (pod.get("status") or {}).get("nominatedNodeName")
    return [*fields, ("Nominated Node", nominated)] if nominated else fields


def _group_label_value_pairs(group: ApiObject, facts: TableFacts) -> list[LabelledField]:
    spec = group["spec"]
    status = facts.groups[key_of(group)]
    policy, least = policy_and_min_count_cells(group)
    if group["kind"] == "PodGroup":
        least_of, members = "Min Count", f"{status.created} created, {status.bound} bound"
    else:
        least_of = "Min Group Count"
        members = f"{status.created} groups, {status.ready} ready, {status.bound} started"
    fields = [
        ("Policy", policy),
        (least_of, least),
        ("Members", members),
        ("Status", status.status),
        ("Queue", status.lane),
        ("Priority", str(spec.get("priority", 0))),
    ]
    parent = spec.get("parentCompositePodGroupName")
    return [*fields, ("Parent", parent)] if parent else fields


def _node_label_value_pairs(node: ApiObject, facts: TableFacts) -> list[LabelledField]:
    taints = format_taints(node)
    return [("Status", node_status(node)), ("Taints", "\n".join(taints))]


def _empty_label_value_pairs(shown: ApiObject, facts: TableFacts) -> list[LabelledField]:
    return []


_FIELDS_BY_KIND: Mapping[str, Callable[[ApiObject, TableFacts], list[LabelledField]]] = {
    "Pod": _pod_label_value_pairs,
    "PodGroup": _group_label_value_pairs,
    "CompositePodGroup": _group_label_value_pairs,
    "Node": _node_label_value_pairs,
}


def _manifest_yaml_lines(shown: ApiObject) -> list[str]:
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
    return format_json_or_yaml(body, "yaml").splitlines() if body else []


def _node_resource_rows(node: ApiObject, facts: TableFacts) -> list[tuple[str, ...]]:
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


def _pod_rows(pods: Sequence[ApiObject], *, namespaces: bool) -> list[tuple[str, ...]]:
    if namespaces:
        header: tuple[str, ...] = ("Namespace", "Name", "Status", "Group", "Requests")
        rows = [
            (
                pod["metadata"]["namespace"],
                pod["metadata"]["name"],
                pod_status(pod),
                pod_group_name(pod),
                _format_requests(pod["spec"]),
            )
            for pod in pods
        ]
        return [header, *rows]
    header = ("Name", "Status", "Node")
    return [
        header,
        *((pod["metadata"]["name"], pod_status(pod), pod["spec"].get("nodeName") or "") for pod in pods),
    ]


def _condition_rows(shown: ApiObject, facts: TableFacts) -> list[tuple[str, ...]]:
    conditions = (shown.get("status") or {}).get("conditions") or ()
    rows = [
        (
            each.get("type") or "",
            each.get("status") or "",
            format_age(each.get("lastTransitionTime"), facts.now),
            each.get("reason") or "",
            each.get("message") or "",
        )
        for each in conditions
    ]
    return [("Type", "Status", "Age", "Reason", "Message"), *rows]


def _event_lines(events: Sequence[ApiObject], now: int) -> list[str]:
    if not events:
        return [f"Events:{_INDENT}<none>"]
    rows = [
        (
            each["type"],
            each["reason"],
            _event_age_text(each, now),
            each["reportingComponent"],
            each["message"],
        )
        for each in events
    ]
    table = [
        ("Type", "Reason", "Age", "From", "Message"),
        ("----", "------", "----", "----", "-------"),
        *rows,
    ]
    return ["Events:", *(_INDENT + line for line in align_columns(table, gap=_INDENT))]


def _event_age_text(event: ApiObject, now: int) -> str:
    """The age of an Event; if it happened several times, also how often and since when."""
    if "series" not in event:
        return first_seen_age(event, now)
    return f"{last_seen_age(event, now)} (x{event['series']['count']} over {first_seen_age(event, now)})"


def _history_rows(entries: Sequence[HistoryEntry]) -> list[tuple[str, ...]]:
    rows = [(str(entry.position), entry.at, entry.type, entry.summary) for entry in entries]
    return [("Position", "Time", "Type", "Summary"), *rows]


def _aligned_field_lines(facts: Sequence[LabelledField]) -> list[str]:
    width = max(len(label) for label, _ in facts) + 3
    lines = []
    for label, found in facts:
        first, *rest = found.splitlines() or ["<none>"]
        lines.append(f"{f'{label}:'.ljust(width)}{first}")
        lines += [" " * width + line for line in rest]
    return lines


def _titled_table_lines(title: str, rows: Sequence[tuple[str, ...]]) -> list[str]:
    if len(rows) == 1:
        return [f"{title}:{_INDENT}<none>"]
    header, *rest = rows
    rule = tuple("-" * len(name) for name in header)
    return [f"{title}:", *(_INDENT + line for line in align_columns([header, rule, *rest]))]


def _format_requests(spec: Mapping[str, Any], *, separator: str = ", ") -> str:
    requests = effective_requests(spec)
    return separator.join(f"{name} {to_quantity(name, value)}" for name, value in requests.items())


def _format_key_values(pairs: Mapping[str, Any], *, sign: str = "=") -> str:
    return "\n".join(f"{key}{sign}{value}" for key, value in pairs.items())


def _format_toleration(toleration: Mapping[str, Any]) -> str:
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
