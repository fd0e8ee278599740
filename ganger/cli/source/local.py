"""Objects of a cluster in the store."""

from collections.abc import Sequence

from ganger.cli.source.objects import ApiObject
from ganger.domain.kube.kinds import EVENT, POD, Kind, not_found_error
from ganger.domain.kube.phrase import Ref
from ganger.history.history import EntryPage
from ganger.history.kube_events import as_core_v1_event, events_about_pod, recent_events
from ganger.history.lookup.find import not_found_with_hint
from ganger.history.times.present import present_time
from ganger.interpreting.describing.kube_events import KubeEvent
from ganger.questions.moments import parse_moment_option, resolve_local_time
from ganger.questions.named_objects import Purpose, ResolvedName, resolve_name
from ganger.questions.targets import NameQuery
from ganger.tables.printer_columns import CellTable, build_table
from ganger.tables.status_words import key_of
from ganger.tables.table_facts import TableFacts, collect_computed_column_values
from ganger.worker.cluster_view import ClusterView
lazy from ganger.questions.history_question import HistoryQuestion, read_entry_page


class LocalObjectReader:
    def __init__(self, cluster: ClusterView, at: str | None = None) -> None:
        moment = parse_moment_option(cluster, at)
        self._cluster = cluster
        self._state = cluster.state if moment is None else cluster.state_at(moment.position)
        self._at = at
        self._moment = moment
        self._now = present_time(cluster) if moment is None else moment.now

    @property
    def source(self) -> ClusterView:
        return self._cluster

    def get_object(self, kind: Kind, namespace: str, name: str) -> ApiObject:
        """Return the API object. Raises NotFound."""
        if kind is EVENT:
            return self._event_named(namespace, name)
        shown = self._cluster.get_object(kind, kind.key_of(namespace, name), self._state, self._now)
        if shown is None:
            raise not_found_with_hint(self._state, kind, kind.key_of(namespace, name))
        return shown

    def resolve_name(self, target: NameQuery) -> ResolvedName:
        """Return the named object, or the gang or Pod of the named job. Raises NotFound."""
        return resolve_name(self._cluster, target, Purpose.OBJECT, self._moment)

    def list_objects(self, kind: Kind, namespace: str | None) -> list[ApiObject]:
        """The objects of a kind, of one namespace or all, sorted by namespace and name."""
        if kind is EVENT:
            return self._recent_events(namespace)
        wanted = namespace if kind.namespaced else None
        return self._cluster.list_objects(kind, namespace=wanted, state=self._state, now=self._now)

    def objects_and_table(
        self, kind: Kind, namespace: str | None, name: str = ""
    ) -> tuple[Sequence[ApiObject], CellTable]:
        """Return the named object, or all of the kind, and their `kubectl get` table."""
        found = [self.get_object(kind, namespace or "", name)] if name else self.list_objects(kind, namespace)
        facts = collect_computed_column_values(
            self._cluster, self._state, kind, list(map(key_of, found)), self._now
        )
        return found, build_table(kind.name, found, facts)

    def table_facts(self, kind: Kind, shown: ApiObject) -> TableFacts:
        """Return the computed values that tables show for an object, such as a node's usage."""
        return collect_computed_column_values(self._cluster, self._state, kind, [key_of(shown)], self._now)

    def newest_entries(self, ref: Ref, limit: int) -> EntryPage:
        """Return the end of an object's history, the newest first."""
        until = resolve_local_time(self._cluster, self._at, "--at")
        return read_entry_page(
            self._cluster, ref, HistoryQuestion(until=until, limit=limit, newest_first=True)
        )

    def events(self, kind: Kind, shown: ApiObject) -> list[ApiObject]:
        """The Kubernetes Events about an object, the newest last."""
        if kind is not POD:
            return []
        uid = shown["metadata"]["uid"]
        found = [event for event in self._events_about(key_of(shown)) if event.first.regarding.uid == uid]
        return [as_core_v1_event(event) for event in sorted(found, key=lambda event: event.last)]

    def _events_about(self, key: str) -> list[KubeEvent]:
        return events_about_pod(self._cluster, key, until=self._state.position)

    def _event_named(self, namespace: str, name: str) -> ApiObject:
        for event in self._events_about(f"{namespace}/{name.rpartition('.')[0]}"):
            if event.name == name:
                return as_core_v1_event(event)
        raise not_found_error(EVENT, name)

    def _recent_events(self, namespace: str | None) -> list[ApiObject]:
        found = recent_events(self._cluster, now=self._now, until=self._state.position)
        return sorted(
            (as_core_v1_event(each) for each in found if namespace in (None, each.namespace)), key=key_of
        )
