"""The version of a cluster, as far as its objects show it.

Each alpha version of the groups is served by one version of Kubernetes. A kubelet is never newer than its API
server, so the newest kubelet gives the oldest version that the cluster can have.
"""

import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec

from ganger.domain.kube.kinds import NODE, SCHEDULING
from ganger.domain.kube.version_rules import NEWEST, ClusterVersion
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.workloads.api_history import KIND_VERSIONS, UNRELEASED
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as

_MINOR: Final = re.compile(r"v?1\.([0-9]{1,3})\b")


class _NodeVersion(msgspec.Struct, rename="camel"):
    kubelet_version: str = ""


class _VersionInStatus(msgspec.Struct, rename="camel"):
    node_info: _NodeVersion | None = None


class VersionedObject(msgspec.Struct, rename="camel"):
    api_version: str = ""
    status: _VersionInStatus | None = None


def parse_minor_version(version: Any) -> int:
    """Return 36 for `v1.36.2-eks-1a2b3c`; 0 if `version` is no version of Kubernetes."""
    found = _MINOR.match(str(version))
    return 0 if found is None else int(found[1])


class VersionInference:
    """Infers the Kubernetes version from observed objects, unless the API server has reported it."""

    def __init__(self, said: int = 0) -> None:
        self._said = said
        self._kubelets = 0
        self._groups = (0, NEWEST)

    def infer_version(self, observations: Iterable[Observation]) -> ClusterVersion:
        if self._said:
            return ClusterVersion(self._said, "server")
        for seen in observations:
            if seen.kind == NODE.name or seen.api_group == SCHEDULING:
                self._update_version_bounds(seen)
        first, last = self._groups
        if first == last >= self._kubelets or first > self._kubelets > 0:
            return ClusterVersion(first, "apiVersions")
        return ClusterVersion(self._kubelets, "kubelets") if self._kubelets else ClusterVersion()

    def _update_version_bounds(self, seen: Observation) -> None:
        try:
            parsed: VersionedObject = decode_as(seen.object, VersionedObject)
        except PARSE_ERRORS:  # it shows no version; the observer reports it if scheduling needs it
            return
        if parsed.status is not None and parsed.status.node_info is not None:
            self._kubelets = max(self._kubelets, parse_minor_version(parsed.status.node_info.kubelet_version))
        version = parsed.api_version.rpartition("/")[2] or seen.version
        served = KIND_VERSIONS.get((f"{seen.kind}.{seen.api_group}", version))
        if served is not None and served.first != UNRELEASED:
            self._groups = max(self._groups, (served.first, served.last or NEWEST))
