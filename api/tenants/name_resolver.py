"""Resolves a name for a user who does not see all namespaces.

Each visible namespace is searched alone, and the hints of a failed search are dropped. So neither a result
nor an error depends on the objects of other tenants.
"""

from collections.abc import Callable

from msgspec.structs import replace

from ganger.advising.unread_kinds import doubting_not_found
from ganger.api.access import UserAccess, list_pods_right
from ganger.domain.errors import NotFound
from ganger.domain.state.state import State
from ganger.history.lookup.find import AmbiguousName, format_job_list, with_date_of_cut
from ganger.history.lookup.namespaces import current_namespaces, logged_namespaces_with
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.questions.named_objects import (
    NameResolver,
    Purpose,
    ResolvedName,
    find_stored_kind,
    is_well_known_kind,
)
from ganger.worker.cluster_view import ClusterView


class TenantNameResolver(NameResolver):
    """Finds only what the user `sees`. Raises Forbidden if a hidden namespace is named."""

    def __init__(
        self,
        cluster: ClusterView,
        purpose: Purpose,
        load_state: Callable[[], State],
        access: UserAccess,
        sees: Callable[[str], bool],
    ) -> None:
        super().__init__(cluster, purpose, load_state)
        self._access = access
        self._sees = sees

    def _is_namespace(self, word: str) -> bool:
        """Decide without the cluster, so that a hidden namespace is refused whether it exists or not."""
        return not is_well_known_kind(word) or self._access.can_see_namespace(word)

    def _find(self, kind_word: str | None, namespace: str, name: str, *, only: bool) -> ResolvedName:
        kind = find_stored_kind(kind_word or "") or find_recorded_kind(kind_word or "")
        is_cluster_wide = kind is not None and not kind.namespaced
        if only and not is_cluster_wide:
            self._access.require_rights(list_pods_right(namespace))
        may_search = is_cluster_wide or self._access.can_see_namespace(namespace)
        if may_search and (resolved := self._find_visible(kind_word, namespace, name)):
            return resolved
        if not (only or is_cluster_wide) and (resolved := self._find_elsewhere(kind_word, namespace, name)):
            return resolved
        where = (
            f"in namespace {namespace}"
            if only and not is_cluster_wide
            else "among the objects that you may see"
        )
        message = f'{kind_word or "the name"} "{name}" not found {where}'
        error = with_date_of_cut(self._cluster.log, NotFound(message, name=name, kind=kind_word or ""))
        if not self._access.can_see_namespace(namespace):
            raise error
        with doubting_not_found(self._state, namespace):
            raise error

    def _find_elsewhere(self, kind_word: str | None, searched: str, name: str) -> ResolvedName | None:
        """Search the user's other namespaces. A whole name wins over a part of a name."""
        namespaces = current_namespaces(self._state) | logged_namespaces_with(
            self._cluster, self._state, name
        )
        matches = {}
        ambiguities = []
        for namespace in filter(self._access.can_see_namespace, sorted(namespaces - {searched})):
            try:
                if resolved := self._find_visible(kind_word, namespace, name):
                    matches[resolved.named] = resolved
            except AmbiguousName as error:
                ambiguities.append(error)
        exact = [ref for ref, each in matches.items() if each.has_whole_name(name)]
        if ambiguities and not exact:
            raise ambiguities[0]
        meant = exact or list(matches)
        if len(meant) > 1:
            raise AmbiguousName(f"{name!r} can be {format_job_list(meant)}: give one of them", name=name)
        if not meant:
            return None
        resolved = matches[meant[0]]
        return replace(resolved, notes=resolved.notes or (f"{name} is {resolved.subject.lower()}",))

    def _find_visible(self, kind_word: str | None, namespace: str, name: str) -> ResolvedName | None:
        try:
            resolved = super()._find(kind_word, namespace, name, only=True)
        except AmbiguousName:
            raise
        except NotFound:
            return None
        return resolved if self._sees(resolved.subject) else None
