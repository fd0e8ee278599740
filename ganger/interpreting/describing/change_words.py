"""The one wording of a change, for `history`, `diff`, the page and `why`: the field, before and after."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple, assert_never

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.taints import format_taint, parse_taint
from ganger.domain.kube.wording import count_noun, first_few
from ganger.interpreting.describing.field_changes import QUOTA_FIELDS
from ganger.interpreting.describing.term_changes import TERMS, describe_term
from ganger.interpreting.findings.changes import (
    SCHEDULER_CONFIGURATION,
    Action,
    Change,
    FieldChange,
    FieldPath,
    ListItem,
)
from ganger.interpreting.workloads.kind_traits import traits_of

_LONGEST_VALUE: Final = 160
_MOST_FIELDS: Final = 6
_CORDON: Final = ("spec", "unschedulable")
_CORDON_TAINT: Final = ListItem((("key", "node.kubernetes.io/unschedulable"), ("effect", "NoSchedule")))


class Predicate(NamedTuple):
    """What an object did. The verb is apart, so that it can take the plural or be shared with a neighbour."""

    verb: str
    rest: str = ""

    def __str__(self) -> str:
        return " ".join(filter(None, self))


def describe_action(change: Change) -> Predicate:
    """Return what an object did, to follow its name. A job's difference from its last run is a sentence."""
    match change.action:
        case Action.CREATED | Action.DELETED:
            return Predicate("was", change.action.value)
        case Action.UPDATED:
            return describe_field(change.kind, change.fields[0]) if change.fields else Predicate("changed")
        case Action.GREW if change.enlarges_pods:
            field = change.fields[0]
            return Predicate("went", f"from {field.before} to {field.after} {field.path[-1]} per Pod")
        case Action.GREW if change.ref.kind == "Pod":
            return Predicate("was", "created")
        case Action.GREW:
            pods = count_noun(
                change.pods_before + len(change.pods) if change.pods else change.pods_after, "Pod"
            )
            # The event is a creation or an edit. The Pods may have started much later.
            is_new_gang = change.kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name) and not change.pods_before
            if is_new_gang:
                return Predicate("had", f"{pods} created")
            return Predicate("grew", f"from {change.pods_before} to {pods}")
        case Action.ROLLED_OUT:
            return _describe_rollout(change)
        case Action.RESUBMITTED:
            run = "its last good run" if change.is_last_run_good else "its last run"
            return Predicate("", f"{run} {_compare_with_last_run(change.fields[0])}")
        case unknown:
            assert_never(unknown)


def _describe_rollout(change: Change) -> Predicate:
    differences = [_describe_new_value(field) for field in change.fields]
    return Predicate("rolled out", f"new Pods with {first_few(differences)}" if differences else "new Pods")


def _describe_new_value(field: FieldChange) -> str:
    name = "image" if field.path[-1] == "image" else field_name(field.path[1:])
    if field.after is None:
        return f"no {name}"
    instead = "" if field.before is None else f" instead of {format_value(field.before)}"
    return f"{name} {format_value(field.after)}{instead}"


def _compare_with_last_run(field: FieldChange) -> str:
    before = format_value(field.before)
    after = format_value(field.after)
    match field.path:
        case (*_, "resources", part, str(resource)) if part == "requests" or "/" in resource:
            had = f"requested {'no' if field.before is None else before} {resource}"
        case (*_, "nodeSelector", str(key)) if field.before is None:
            return f"did not select nodes by {key}, this one selects {key}={after}"
        case (*_, "nodeSelector", str(key)):
            now = "does not" if field.after is None else f"{key}={after}"
            return f"selected {key}={before}, this one {now}"
        case (*_, "tolerations", ListItem()) if field.after is None:
            return f"tolerated {format_taint(parse_taint(field.before))}, this one does not"
        case (*_, ListItem() as container, "image") if field.before is not None:
            had = f"had the image {before} in container {_item_name(container)}"
        case _ if field.before is None:
            return f"had no {_name_in_job(field.path)}, this one has {after}"
        case _:
            had = f"had {_name_in_job(field.path)} {before}"
    return f"{had}, this one {after}"


def _name_in_job(path: FieldPath) -> str:
    if path[0] == "wrapped":  # ganger's own copy of a job in an AppWrapper, by index and kind
        path = path[3:] or path
    return field_name(tuple(step for step in path if step not in ("spec", "template", "jobTemplate")) or path)


def describe_fields(kind: str, fields: Sequence[FieldChange]) -> str:
    """Describe the fields of one update in one line, without the object's name; "" if there are none."""
    texts = [str(describe_field(kind, field)) for field in without_implied_fields(fields)]
    if len(texts) > _MOST_FIELDS:
        texts[_MOST_FIELDS:] = [f"changed {count_noun(len(texts) - _MOST_FIELDS, 'more field')}"]
    return "; ".join(texts)


def without_implied_fields(fields: Sequence[FieldChange]) -> list[FieldChange]:
    """Leave out a node's capacity beside its allocatable amount, and the taint of a cordon beside it."""
    paths = {field.path for field in fields}
    implied = {("status", "capacity", path[-1]) for path in paths if path[:2] == ("status", "allocatable")}
    if _CORDON in paths:
        implied.add(("spec", "taints", _CORDON_TAINT))
    return [field for field in fields if field.path not in implied]


def describe_field(kind: str, field: FieldChange) -> Predicate:
    """Return what an object did, to follow its name: `was cordoned`, `lost the label pool=train`."""
    if kind == SCHEDULER_CONFIGURATION and (text := _describe_switched_plugin(field)):
        return text
    if field.path[:1] == (TERMS,):
        return Predicate("is", describe_term(field))
    if kind == "Node" and (text := _describe_node_field(field)):
        return text
    if field.path == traits_of(kind).edit_sign:
        return Predicate("was", "edited")
    before = format_value(field.before)
    after = format_value(field.after)
    match field.path:
        case ("metadata", "labels", str(key)):
            return _describe_entry("label", field, f"{key}={field.before}", f"{key}={field.after}")
        case ("metadata", "deletionTimestamp") if field.after is not None:
            if field.before is None:
                return Predicate("was", "marked for deletion")
            return Predicate("got", "a new deadline for its deletion")
        case (*_, "gang", "minCount" | "minGroupCount" as minimum):
            return Predicate("went", f"from a {minimum} of {before} to {after}")
        case ("spec", "priority") if kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
            # It is immutable, except where ganger derives it for a gang of another system.
            return Predicate("is", f"ranked by ganger at priority {after}, the highest of its Pods")
        case ("spec", "claimRef"):
            return Predicate("was", "freed of its claim" if field.after is None else "reserved for a claim")
        case ("spec", "drivers", ListItem() as driver, "allocatable", "count"):
            return _describe_amount("limit", f"volumes of the driver {_item_name(driver)}", field)
        case ("spec", "hard", str(resource)):
            return _describe_amount("limit", resource, field)
        case (*_, "flavors", ListItem() as flavor, "resources", ListItem() as item, str(quota)) if (
            quota in QUOTA_FIELDS
        ):
            return _describe_amount(quota, f"{_item_name(item)} in flavor {_item_name(flavor)}", field)
        case (
            *_,
            "flavors" | "devices" | "drivers" | "schedulingGates" | "webhooks" as items,
            ListItem() as item,
        ):
            noun = "scheduling gate" if items == "schedulingGates" else str(items).removesuffix("s")
            return _describe_entry(noun, field, _item_name(item), _item_name(item))
        case _:
            return _describe_by_path(field, before, after)


def _describe_by_path(field: FieldChange, before: str, after: str) -> Predicate:
    name = field_name(field.path)
    if field.before is None:
        return Predicate("got", f"{name}: {after}")
    if field.after is None:
        return Predicate("lost", f"{name}, which was {before}")
    return Predicate("changed", name if before == after else f"{name} from {before} to {after}")


def _describe_switched_plugin(field: FieldChange) -> Predicate | None:
    """Return the same words for a plugin that joins the list `enabled`, and one that leaves `disabled`."""
    match field.path:
        case (*_, "plugins", str(point), "enabled" | "disabled" as state, ListItem() as plugin):
            is_enabled = (state == "enabled") == (field.before is None)
            verb = "enabled" if is_enabled else "disabled"
            return Predicate(verb, f"the {point} plugin {dict(plugin.identity)['name']}")
        case _:
            return None


def _describe_node_field(field: FieldChange) -> Predicate | None:
    match field.path:
        case ("spec", "unschedulable"):
            return Predicate("was", "cordoned" if field.after else "uncordoned")
        case ("spec", "taints", ListItem()):
            taint = format_taint(parse_taint(field.after or field.before))
            return _describe_entry("taint", field, taint, taint)
        case ("spec", "taints", ListItem(identity), "value"):
            before = format_taint(parse_taint(dict(identity, value=field.before)))
            after = format_taint(parse_taint(dict(identity, value=field.after)))
            return Predicate("went", f"from the taint {before} to {after}")
        case ("status", "allocatable", str(resource)):
            return Predicate("went", f"from {field.before or 0} to {field.after or 0} allocatable {resource}")
        case ("status", "capacity", str(resource)):
            return _describe_amount("capacity", resource, field)
        case ("status", "conditions", ListItem() as condition):
            return _describe_condition(_item_name(condition), (field.after or {}).get("status"))
        case ("status", "conditions", ListItem() as condition, "status"):
            return _describe_condition(_item_name(condition), field.after)
        case _:
            return None


def _describe_condition(name: str, status: str | None) -> Predicate:
    match name, status:
        case "Ready", "True":
            return Predicate("became", "Ready")
        case "Ready", "False":
            return Predicate("became", "NotReady")
        case "Ready", "Unknown":
            return Predicate("stopped", "reporting, and became NotReady")
        case _, None:
            return Predicate("lost", f"the condition {name}")
        case _:
            return Predicate("got", f"the condition {name}={status}")


def _describe_entry(noun: str, field: FieldChange, before: str, after: str) -> Predicate:
    if field.before is None:
        return Predicate("got", f"the {noun} {after}")
    if field.after is None:
        return Predicate("lost", f"the {noun} {before}")
    return Predicate("went", f"from {before} to {after}")


def _describe_amount(noun: str, resource: str, field: FieldChange) -> Predicate:
    if field.before is None:
        return Predicate("got", f"a {noun} of {field.after} {resource}")
    if field.after is None:
        return Predicate("lost", f"the {noun} of {field.before} {resource}")
    return Predicate("went", f"from a {noun} of {field.before} to {field.after} {resource}")


def field_name(path: FieldPath) -> str:
    """Format a path: `metadata.labels.pool`, `spec.containers[main].resources.limits[nvidia.com/gpu]`."""
    return "".join(map(_format_step, path)).removeprefix(".")


def _format_step(step: str | ListItem) -> str:
    if isinstance(step, ListItem):
        return f"[{_item_name(step)}]"
    return f"[{step}]" if "." in step else f".{step}"


def _item_name(item: ListItem) -> str:
    return ":".join(value for _, value in item.identity)


def format_value(value: Any) -> str:
    """Format the value of a field in one line, as in YAML, and cut a long value."""
    text = format_whole_value(value)
    if len(text) <= _LONGEST_VALUE:
        return text
    return f"{text[:_LONGEST_VALUE].rpartition(' ')[0]}…"  # half a name could not be hidden from a tenant


def format_whole_value(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name}: {format_whole_value(part)}" for name, part in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(format_whole_value, value))}]"
    if isinstance(value, str):
        return " ".join(value.splitlines()) or '""'
    return str(value).lower()
