"""The changes of one request: objects are admitted one after the other, and each sees the ones before it."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Protocol

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    KINDS,
    NAMESPACE,
    POD,
    POD_GROUP,
    PRIORITY_CLASS,
    WORKLOAD,
    Kind,
)
from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import TERMINAL_PHASES, Group, Pod, PriorityClassFacts
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME, gang_label_of
from ganger.domain.state.labelled_manifests import is_derived_from_labels
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_priority_class
from ganger.interpreting.admission import admit
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE
from ganger.interpreting.admission.configuration.write import CONFIGURATION, dump_configuration
from ganger.interpreting.admission.deletion import Removal, delete, finish_group_deletion, finish_pod_deletion
from ganger.interpreting.admission.faults import forbidden_error
from ganger.interpreting.admission.given_objects import ManifestOrModel, as_manifest
from ganger.worker.batch_gangs import BatchGangs
from ganger.worker.object_views import (
    as_admission_object,
    as_api_object,
    pdb_statuses_of,
    record_of,
    records_of,
    stored_manifest_of,
    visible_record_of,
    with_time_based_condition,
)
from ganger.worker.workload_groups import pod_groups_to_apply, templates_by_generated_group
lazy from ganger.interpreting.admission.configuration.read import ParsedConfiguration, read_configuration

NAMESPACE_FINALIZER = "kubernetes"
"""Keeps a deleted Namespace until it is empty."""

_STANDS_FOR_LABELS = f"it is derived from the labels {GANG_NAME} and {GANG_MINIMUM} of its Pods"


class RequestOutcome(msgspec.Struct, frozen=True):
    """The result for one object of a request. `change` is `created`, `configured`, `unchanged`, `deleted` or
    `terminating`; `object` is the manifest as admitted, None if the object is deleted."""

    kind: Kind
    key: str
    change: str
    object: dict[str, Any] | None
    warnings: tuple[str, ...] = ()
    unknown_fields: tuple[str, ...] = ()


class Request[Result](msgspec.Struct, frozen=True):
    """A change request. Its callback `admit` writes into a Batch; `dry_run` discards the changes.

    With an idempotency key it is carried out once, however often it is made. `user` is the name of the user
    who has signed in to make it.
    """

    admit: Callable[[Batch], Result]
    dry_run: bool = False
    idempotency_key: str | None = None
    user: str | None = None


class Savepoint(msgspec.Struct, frozen=True):
    """A point to which a Batch can be rolled back: its event count and its changed objects."""

    count: int
    done: dict[tuple[str, str], dict[str, Any] | None]
    gang_changes: int
    config: ev.SchedulerConfigured


class ObjectRead(msgspec.Struct, frozen=True):
    """Two views of one object: as the API shows it to a user, and as it is stored."""

    shown: Mapping[str, Any]
    stored: Mapping[str, Any]


class RequestView(admit.AdmissionView, Protocol):
    """What the admission of a request may read of a Batch."""

    def read(self, kind: str, key: str) -> ObjectRead | None:
        """Return an object as shown and as stored; None if it is missing."""


Admission = Callable[[RequestView], admit.Admitted]
"""Admits one object, and changes nothing. Raises a Refused."""


class Batch:
    """Collects the events of one request. Reads show the State plus the changes made so far.

    `manifest_at` reads the manifest at a position of the log; `now` is in microseconds. In a simulated
    cluster, a change of a Pod also changes the gang of its labels, unless `forms_gangs` is false.
    """

    def __init__(
        self,
        state: State,
        manifest_at: Callable[[int], Mapping[str, Any]],
        *,
        now: int,
        new_uid: Callable[[], str],
        forms_gangs: bool = True,
    ) -> None:
        self.payloads: list[ev.Payload] = []
        self._state = state
        self._manifest_at = manifest_at
        self.now = now
        self._new_uid = new_uid
        self._changed: dict[tuple[str, str], dict[str, Any] | None] = {}
        """The manifests that this batch has changed, by kind and key; None for a deleted object."""
        self._changed_classes: dict[str, None] = {}  # the PriorityClasses that were changed, in order
        self._config = state.config
        self._forms_gangs = forms_gangs and state.observed is None
        self._manifest_of = partial(_manifest_of_record, manifest_at)
        self._gangs = BatchGangs(state, self._manifest_of)

    def savepoint(self) -> Savepoint:
        return Savepoint(len(self.payloads), dict(self._changed), self._gangs.savepoint(), self._config)

    def roll_back_to(self, mark: Savepoint) -> None:
        del self.payloads[mark.count :]
        self._changed = mark.done
        self._config = mark.config
        self._gangs.roll_back_to(mark.gang_changes)

    # Reads, for admission

    def get(self, kind: str, key: str) -> Mapping[str, Any] | None:
        """The object with the changes of this batch; None if it does not exist."""
        if (kind, key) in self._changed:
            return self._changed[kind, key]
        record = visible_record_of(self._state, kind, key)
        if record is None:
            return None
        return as_admission_object(record, stored_manifest_of(record, self._manifest_at))

    def keys_of(self, kind: str) -> list[str]:
        """The keys of all objects of a kind, with the changes of this batch."""
        exists = dict.fromkeys(records_of(self._state, kind), True)
        exists |= {
            key: manifest is not None for (each, key), manifest in self._changed.items() if each == kind
        }
        return [key for key in exists if exists[key]]

    def has_objects_in(self, namespace: str) -> bool:
        keys = (key for kind in KINDS if kind.namespaced for key in self.keys_of(kind.name))
        return any(key.startswith(f"{namespace}/") for key in keys)

    def is_terminating_namespace(self, name: str) -> bool:
        """Whether an earlier batch has deleted this Namespace of a simulated cluster, and it still exists."""
        record = self._state.other_objects.get(NAMESPACE.name, {}).get(name)
        return record is not None and record.deletion is not None and self._state.observed is None

    def kubernetes_version(self) -> ClusterVersion:
        return self._state.kubernetes_version

    def resource_version(self, kind: str, key: str) -> str | None:
        """Return the log position of the object's last change; None if missing or changed in this batch."""
        record = visible_record_of(self._state, kind, key)
        return None if record is None or (kind, key) in self._changed else str(record.revision)

    def read(self, kind: str, key: str) -> ObjectRead | None:
        """Return an object as shown and as stored, with this batch's changes; None if it is missing."""
        record = visible_record_of(self._state, kind, key)
        if record is None or (kind, key) in self._changed:
            stored = self.get(kind, key)
            return None if stored is None else ObjectRead(stored, stored)
        manifest = stored_manifest_of(record, self._manifest_at)
        count = pdb_statuses_of(self._state, kind, [key]).get(key)
        shown = as_api_object(with_time_based_condition(self._state, record, self.now), manifest, count)
        return ObjectRead(shown, as_admission_object(record, manifest))

    def priority_classes(self) -> Mapping[str, PriorityClassFacts]:
        classes = dict(self._state.priority_classes)
        for name in self._changed_classes:
            if ("PriorityClass", name) in self._changed:
                classes.pop(name, None)
                manifest = self._changed["PriorityClass", name]
                if manifest is not None:
                    classes[name] = read_priority_class(msgspec.Raw(canonical_json(manifest)))
        return classes

    def has_active_pods(self, group_key: str) -> bool:
        """Whether the group has a Pod that has not ended."""
        members = self._state.members_of(group_key)
        touched = {key: manifest for (kind, key), manifest in self._changed.items() if kind == "Pod"}
        for keys in (members.pending, members.bound, members.foreign):
            if any(key not in touched for key in keys):
                return True
        return any(
            manifest is not None and _is_active_member(manifest, group_key) for manifest in touched.values()
        )

    def has_child_groups(self, composite_key: str) -> bool:
        """Whether any group has the CompositePodGroup `composite_key` as its parent.

        Its own ancestors do not count. Otherwise no group in a cycle of parents could ever be deleted.
        """
        namespace, _, name = composite_key.partition("/")
        children = [
            (child.kind, child.key)
            for child in self._state.forest.children(composite_key)
            if (child.kind, child.key) not in self._changed
        ]
        children += [
            (kind, key)
            for (kind, key), manifest in self._changed.items()
            if kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name)
            and key.startswith(f"{namespace}/")
            and manifest is not None
            and manifest["spec"].get("parentCompositePodGroupName") == name
        ]
        ancestors = self._ancestor_keys(composite_key) if children else ()
        return any(kind == POD_GROUP.name or key not in ancestors for kind, key in children)

    def _ancestor_keys(self, composite_key: str) -> dict[str, None]:
        """The keys of the ancestors of a CompositePodGroup. They include its own key if it is in a cycle."""
        namespace, _, name = composite_key.partition("/")
        found: dict[str, None] = {}
        while (composite := self.get(COMPOSITE_POD_GROUP.name, f"{namespace}/{name}")) is not None:
            name = composite["spec"].get("parentCompositePodGroupName")
            if name is None or f"{namespace}/{name}" in found:
                break
            found[f"{namespace}/{name}"] = None
        return found

    # Changes, for requests

    def create(
        self, manifest: dict[str, Any], *, namespace: str | None, prepared: Admission | None = None
    ) -> RequestOutcome:
        """Admit a new object, by its `prepared` admission if it has one. Raises a Refused."""
        self._free_name_for_pod_group(manifest, namespace)
        admission = prepared or self.admission_of_new_object(manifest, namespace=namespace)
        return self.add_admitted_object(admission(self))

    def admission_of_new_object(self, manifest: dict[str, Any], *, namespace: str | None) -> Admission:
        """Return the admission that creates `manifest`, with the time of this batch and a new uid."""
        return partial(
            admit.create, manifest=manifest, namespace=namespace, now=self.now, uid=self._new_uid()
        )

    def apply(self, given: ManifestOrModel, *, namespace: str | None) -> RequestOutcome:
        """Create an object or update it by its whole manifest."""
        manifest = as_manifest(given)
        self._make_room_for_default_namespace(manifest)
        self._free_name_for_pod_group(manifest, namespace)
        return self.add_admitted_object(
            admit.apply(self, manifest, namespace=namespace, now=self.now, uid=self._new_uid())
        )

    def _make_room_for_default_namespace(self, manifest: Mapping[str, Any]) -> None:
        """Let a manifest replace the built-in Namespace. One from another cluster has another uid."""
        match manifest:
            case {"kind": NAMESPACE.name, "metadata": {"name": str(name)}}:
                if name == DEFAULT_NAMESPACE and record_of(self._state, NAMESPACE.name, name) is None:
                    self._changed.setdefault((NAMESPACE.name, name), None)
            case _:
                pass

    def configure(self, document: Mapping[str, Any]) -> RequestOutcome:
        """Configure the scheduler by a whole KubeSchedulerConfiguration. Raises Invalid, BadRequest."""
        return self.set_configuration(read_configuration(document))

    def set_configuration(self, read: ParsedConfiguration) -> RequestOutcome:
        config = read.config
        if self._state.observed is None and GANGER_SCHEDULER in self._config.scheduler_names:
            config = config.with_implied_names()
        changed = config != self._config
        if changed:
            self._config = config
            self.payloads.append(config)
        return RequestOutcome(
            CONFIGURATION,
            "",
            "configured" if changed else "unchanged",
            dump_configuration(config),
            read.notes,
        )

    def delete(self, kind: Kind, key: str, *, grace: int | None = None) -> RequestOutcome:
        """Delete an object as a user would, respecting finalizers and the grace period."""
        if kind is POD_GROUP and (outcome := self._outcome_of_deleting_labelled_gang(key)) is not None:
            return outcome
        if kind is NAMESPACE and self._state.observed is None:
            self._keep_namespace_until_empty(key)
        return self._add_removal(delete(self, kind, key, now=self.now, grace=grace))

    def _keep_namespace_until_empty(self, name: str) -> None:
        """Add the finalizer to a Namespace that has objects. Raises Forbidden for `default`."""
        if name == DEFAULT_NAMESPACE:
            raise forbidden_error(NAMESPACE, name, "this namespace may not be deleted")
        stored = self.get(NAMESPACE.name, name)
        if stored is not None and self.has_objects_in(name):
            self.replace_without_admission(NAMESPACE, name, _as_terminating_namespace(stored))

    def delete_all(self, targets: Iterable[tuple[Kind, str]], *, grace: int | None) -> list[RequestOutcome]:
        """Delete objects in order. A labelled gang is answered last, since it may go with later Pods."""
        outcomes = [self.delete(kind, key, grace=grace) for kind, key in targets]
        return [self.delete(each.kind, each.key) if each.change == "unchanged" else each for each in outcomes]

    def remove(self, kind: Kind, key: str) -> None:
        """Remove an existing object at once, whatever its finalizers are."""
        self._add_removal(Removal(kind=kind, key=key, object=None))

    def end_pod(self, key: str) -> RequestOutcome:
        """Finish the deletion of a terminating Pod, as the kubelet does."""
        return self._add_removal(finish_pod_deletion(self, key))

    def set_pod_status(self, key: str, status: dict[str, Any]) -> None:
        """Set `phase` and `startTime` of a Pod, as the kubelet does."""
        pod = self._state.pods[key]
        event = ev.PodUpdated(
            key=key, group=pod.group, node=pod.node, status=msgspec.Raw(canonical_json(status))
        )
        if self._forms_gangs and status["phase"] in TERMINAL_PHASES and gang_label_of(pod):
            self.add_event(event, {**self._manifest_of(pod), "status": status})
        else:
            self.payloads.append(event)
        if status["phase"] in TERMINAL_PHASES and pod.group in self._state.deleting_groups:
            stored = self._manifest_of(pod)
            self._changed["Pod", key] = {**stored, "status": status}
            self._finish_group_deletion(POD_GROUP, pod.group)

    def rewrite_pod(self, key: str, manifest: dict[str, Any], node: str | None = None) -> None:
        """Give a Pod another manifest, without admission. It keeps its group, and by default its node."""
        pod = self._state.pods[key]
        self._record_change(POD, key, manifest)
        body = msgspec.Raw(canonical_json(manifest))
        self.payloads.append(ev.PodUpdated(key=key, group=pod.group, node=node or pod.node, object=body))

    def replace_without_admission(self, kind: Kind, key: str, manifest: dict[str, Any]) -> None:
        """Replace an existing object with its status, as a simulated controller does: without admission.

        A terminating object is removed once it has no finalizers, except a Pod, which the kubelet removes.
        """
        metadata = manifest["metadata"]
        if kind is not POD and metadata.get("deletionTimestamp") and not metadata.get("finalizers"):
            self.remove(kind, key)
        elif manifest != self.get(kind.name, key):
            self._record_change(kind, key, manifest)
            self.add_event(_added_or_updated_payload(kind, "Updated", key, manifest), manifest)

    # Gangs of the two labels, and the scheduler `ganger`

    def add_event(self, event: ev.Payload, manifest: Mapping[str, Any]) -> None:
        """Add the event of an object, and what follows for its gang. `manifest` is its last state."""
        if isinstance(event, ev.PodAdded) and event.node is None:
            self.serve_scheduler(manifest["spec"].get("schedulerName"))
        if self._forms_gangs:
            self._add_gang_events(self._gangs.with_gang_events(event, manifest))
        else:
            self.payloads.append(event)

    def serve_scheduler(self, name: str | None) -> None:
        """Log that a simulated cluster serves `ganger`, if that is `name` and its configuration implies it.

        As an event, this leaves the logs of releases that ignored such Pods as they were.
        """
        if name != GANGER_SCHEDULER or self._state.observed is not None:
            return
        if (config := self._config.with_implied_names()) != self._config:
            self._config = config
            self.payloads.append(config)

    def catch_up_on_pod(self, key: str) -> None:
        """Add the events that the log lacks for the gang and the scheduler of an existing Pod."""
        if self._forms_gangs:
            self.serve_scheduler(self._state.pods[key].spec.scheduler)
            self._add_gang_events(self._gangs.missing_events(key))

    def is_labelled_gang(self, key: str) -> bool:
        """Whether the PodGroup with this key exists, and follows the labels of its Pods."""
        group = self.get(POD_GROUP.name, key) if self._forms_gangs else None
        return group is not None and is_derived_from_labels(group)

    def _add_gang_events(self, events: Iterable[ev.Payload]) -> None:
        for event in events:
            self.payloads.append(event)
            if isinstance(event, ev.PodGroupDeleted):
                self._record_change(POD_GROUP, event.key, None)
            elif (
                isinstance(event, ev.PodGroupAdded | ev.PodGroupUpdated) and event.object is not msgspec.UNSET
            ):
                self._record_change(POD_GROUP, event.key, msgspec.json.decode(event.object))

    def _free_name_for_pod_group(self, manifest: Mapping[str, Any], namespace: str | None) -> None:
        """Rename a labelled gang if `manifest` is another PodGroup with its name, and no edit of it."""
        key = _key_if_of_kind(POD_GROUP, manifest, namespace)
        if key is None or not self.is_labelled_gang(key):
            return
        stored = self.get(POD_GROUP.name, key)
        if stored is not None and manifest["metadata"].get("uid") != stored["metadata"]["uid"]:
            self._add_gang_events(self._gangs.free_key(key))

    def _outcome_of_deleting_labelled_gang(self, key: str) -> RequestOutcome | None:
        """Answer the deletion of a PodGroup that goes with its last Pod anyway; None for other groups."""
        group = self.get(POD_GROUP.name, key)
        if group is not None and self.is_labelled_gang(key):
            members = [self.get(POD.name, pod.key) for pod in self._state.pods.values() if pod.group == key]
            if all(each is None or "deletionTimestamp" in each["metadata"] for each in members):
                return RequestOutcome(POD_GROUP, key, "terminating", dict(group))
            warning = f"PodGroup {key} is not deleted: {_STANDS_FOR_LABELS}, and is removed with the last Pod"
            return RequestOutcome(POD_GROUP, key, "unchanged", dict(group), (warning,))
        before = self._state.groups.get(key)
        if group is None and before is not None and is_derived_from_labels(self._manifest_of(before)):
            return RequestOutcome(POD_GROUP, key, "deleted", None)
        return None

    # Admitted changes become events

    def add_admitted_object(self, admitted: admit.Admitted) -> RequestOutcome:
        kind, key = admitted.kind, admitted.key
        if kind is NAMESPACE and self.is_terminating_namespace(key) and self.has_objects_in(key):
            kept = _as_terminating_namespace(admitted.object)  # no update can take its finalizer away
            change = "unchanged" if kept == self.get(kind.name, key) else "configured"
            admitted = msgspec.structs.replace(admitted, object=kept, change=change, gone=False)
        if admitted.gone:
            return self._add_removal(Removal(kind=kind, key=key, object=None))
        namespace, _, name = key.partition("/")
        if admitted.change == "created" and kind.namespaced and self.is_terminating_namespace(namespace):
            why = f"unable to create new content in namespace {namespace} because it is being terminated"
            raise forbidden_error(kind, name, why)
        if admitted.change != "unchanged":
            if kind is POD_GROUP and self.is_labelled_gang(key):
                raise forbidden_error(kind, name, f"{_STANDS_FOR_LABELS}: change the labels")
            # The PodGroups that the object needs come first in the log, so that a replay finds them.
            for group in list(pod_groups_to_apply(self, kind, admitted.object)):
                self.apply(group, namespace=None)
            known = (kind.name, key) in self._changed or record_of(self._state, kind.name, key) is not None
            suffix = "Updated" if known and admitted.change != "created" else "Added"
            self._record_change(kind, key, admitted.object)
            self.add_event(_added_or_updated_payload(kind, suffix, key, admitted.object), admitted.object)
            if kind is POD:
                self._finish_deleting_group_of(admitted.object)
        return RequestOutcome(
            kind, key, admitted.change, admitted.object, admitted.warnings, admitted.unknown_fields
        )

    def _add_removal(self, removal: Removal) -> RequestOutcome:
        """Add the events for a deletion. The object stays terminating if `removal` still has a manifest."""
        kind, key = removal.kind, removal.key
        stored = self.get(kind.name, key)
        assert stored is not None
        before = self.with_scheduling_group(key, stored) if kind is POD else stored
        if removal.object is not None:
            if removal.changed:
                self.add_event(self._terminating_payload(removal, before), removal.object)
            self._record_change(kind, key, removal.object)
            return RequestOutcome(kind, key, "terminating", removal.object)
        # A Workload's generated PodGroups are removed with it. The removal of a Pod or a group may let its
        # terminating parent go too.
        for name in templates_by_generated_group(self, before) if kind is WORKLOAD else ():
            self.remove(POD_GROUP, POD_GROUP.key_of(before["metadata"]["namespace"], name))
        self._record_change(kind, key, None)
        self.add_event(_deleted_payload(kind, key, before), stored)
        if kind is POD:
            self._finish_deleting_group_of(before)
        elif kind in (POD_GROUP, COMPOSITE_POD_GROUP):
            self._finish_deleting_parent_of(before)
        return RequestOutcome(kind, key, "deleted", None)

    def with_scheduling_group(self, key: str, manifest: Mapping[str, Any]) -> Mapping[str, Any]:
        """A Pod's manifest with `schedulingGroup` filled in, which Pods of other systems' gangs lack."""
        pod = self._state.pods.get(key)
        if pod is None or pod.group is None or pod.uid != manifest["metadata"].get("uid"):
            return manifest
        group = {"podGroupName": pod.group.partition("/")[2]}
        return {**manifest, "spec": {**manifest["spec"], "schedulingGroup": group}}

    def _terminating_payload(self, removal: Removal, before: Mapping[str, Any]) -> ev.Payload:
        """The event for an object that begins to terminate, or that has lost a finalizer but still exists."""
        assert removal.object is not None
        fields: dict[str, Any] = {"key": removal.key}
        if removal.kind is POD:
            fields |= _group_and_node_fields(before)
        if removal.object["metadata"].get("finalizers") == before["metadata"].get("finalizers"):
            fields["deletion"] = ev.Deletion(at=self.now, grace=removal.grace)
        else:
            fields["object"] = msgspec.Raw(canonical_json(removal.object))
        return ev.PAYLOADS[f"{removal.kind.name}Updated"](**fields)

    def _record_change(self, kind: Kind, key: str, manifest: dict[str, Any] | None) -> None:
        self._changed[kind.name, key] = manifest
        if kind is PRIORITY_CLASS:
            self._changed_classes[key] = None

    def _finish_deleting_group_of(self, pod: Mapping[str, Any]) -> None:
        group = _pod_group_key(pod)
        if group is not None:
            self._finish_group_deletion(POD_GROUP, group)

    def _finish_deleting_parent_of(self, group: Mapping[str, Any]) -> None:
        parent = group["spec"].get("parentCompositePodGroupName")
        if parent is not None:
            self._finish_group_deletion(COMPOSITE_POD_GROUP, f"{group['metadata']['namespace']}/{parent}")

    def _finish_group_deletion(self, kind: Kind, key: str) -> None:
        """Finish the deletion of a terminating group, if no Pod or child group protects it any more."""
        record = record_of(self._state, kind.name, key)
        being_deleted = isinstance(record, Group) and record.deletion is not None
        if being_deleted or (kind.name, key) in self._changed:
            removal = finish_group_deletion(self, kind, key)
            if removal is not None:
                self._add_removal(removal)


def _manifest_of_record(
    manifest_at: Callable[[int], Mapping[str, Any]], record: Pod | Group
) -> Mapping[str, Any]:
    return as_admission_object(record, manifest_at(record.manifest))


def _key_if_of_kind(kind: Kind, manifest: Mapping[str, Any], namespace: str | None) -> str | None:
    """Return the key in a manifest that is not validated yet; None if it has another kind, or no name."""
    match manifest:
        case {"kind": kind.name, "metadata": {"name": str(name)} as metadata}:
            return f"{metadata.get('namespace') or namespace or DEFAULT_NAMESPACE}/{name}"
        case _:
            return None


def _is_active_member(pod: Mapping[str, Any], group: str) -> bool:
    return _pod_group_key(pod) == group and pod.get("status", {}).get("phase") not in TERMINAL_PHASES


def _as_terminating_namespace(manifest: Mapping[str, Any]) -> dict[str, Any]:
    finalizers = dict.fromkeys((*(manifest["metadata"].get("finalizers") or ()), NAMESPACE_FINALIZER))
    metadata = {**manifest["metadata"], "finalizers": list(finalizers)}
    return {**manifest, "metadata": metadata, "status": {"phase": "Terminating"}}


def _added_or_updated_payload(kind: Kind, change: str, key: str, manifest: dict[str, Any]) -> ev.Payload:
    fields: dict[str, Any] = {"key": key, "object": msgspec.Raw(canonical_json(manifest))}
    if kind is POD:
        fields |= _group_and_node_fields(manifest)
    return ev.PAYLOADS[f"{kind.name}{change}"](**fields)


def _deleted_payload(kind: Kind, key: str, manifest: Mapping[str, Any]) -> ev.Payload:
    fields: dict[str, Any] = {"key": key, "uid": manifest["metadata"].get("uid", "")}
    if kind is POD:
        fields |= _group_and_node_fields(manifest)
    return ev.PAYLOADS[f"{kind.name}Deleted"](**fields)


def _group_and_node_fields(manifest: Mapping[str, Any]) -> dict[str, Any]:
    return {"group": _pod_group_key(manifest), "node": manifest["spec"].get("nodeName")}


def _pod_group_key(pod: Mapping[str, Any]) -> str | None:
    name = pod["spec"].get("schedulingGroup", {}).get("podGroupName")
    return None if name is None else f"{pod['metadata']['namespace']}/{name}"
