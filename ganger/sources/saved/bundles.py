"""Selects the files of a folder or a support bundle that have objects, and infers kinds from their names.

Sources: kubectl, `cluster-info dump`; troubleshoot.sh, collector `clusterResources`; `oc adm inspect`.
"""

import re
from typing import Any, Final

from ganger.domain.kube.kinds import EVENT, KINDS
from ganger.domain.workloads.jobs.owners import normalize_kind
from ganger.domain.workloads.jobs.registry import READERS
from ganger.domain.workloads.needed_kinds import BUILT_IN
from ganger.sources.saved.mapped_text import Text
from ganger.sources.saved.messages import KIND_NAMES
from ganger.store.files.compression import MAX_FILE_BYTES

CLUSTER_INFO_NOTE: Final = (
    "`kubectl cluster-info dump` saves no PodGroups, PriorityClasses, budgets, volumes or devices, so they"
    " were not read from it. Without -A, it has the Pods of two namespaces at most"
)

_OBJECT_FILE_NAME: Final = re.compile(
    r"(?:\.(?:jsonl?|ndjson|ya?ml)|dump[^/]*\.txt)(?:\.gz|\.zst)?$", re.IGNORECASE
)
_ARCHIVE: Final = re.compile(r"\.(?:zip|tgz|tar(?:\.\w+)?)$", re.IGNORECASE)
_NAMES: Final = "|".join(KIND_NAMES.values()).encode()
_KIND_IS: Final = rb"""kind["']?\s{0,9}:\s{0,9}["']?"""
_NAMES_A_KIND: Final = re.compile(rb"%b(?:%b)(?:List)?\b" % (_KIND_IS, _NAMES))
_RESOURCE: Final = re.compile(r"(?:^|/)cluster-resources/([a-z-]+)(?:/[^/]+)?(?<!-errors)\.json$")
_BY_FILE: Final = {kind.plural: kind for kind in (*KINDS, EVENT, *BUILT_IN)}
_SHORT: Final = {
    "pvs": "persistentvolumes",
    "pvcs": "persistentvolumeclaims",
    "resource-quota": "resourcequotas",
}
_CLUSTER_INFO: Final = (b"\nkind: ReplicationControllerList", b'"kind": "ReplicationControllerList"')
_MAX_MESSAGE_BYTES: Final = 2000
"""A `pods.json` without Pods that is shorter may have kubectl's reason for that."""


def is_json_or_yaml_file_name(path: str) -> bool:
    """Whether a file is named like JSON or YAML, and is not a macOS `._` attribute file."""
    return _OBJECT_FILE_NAME.search(path) is not None and not path.rpartition("/")[2].startswith("._")


def is_named_like_an_archive(path: str) -> bool:
    return _ARCHIVE.search(path) is not None


def mentions_needed_kind(path: str, content: Text, asked: str = "") -> bool:
    """Whether a file's name or text mentions a kind that ganger reads, or that the user asked about."""
    is_named = path.rpartition("/")[2].partition(".")[0] in KIND_NAMES and len(content) < _MAX_MESSAGE_BYTES
    return (
        is_named
        or bool(type_meta_from_path(path))
        or len(content) > MAX_FILE_BYTES
        or bool(_NAMES_A_KIND.search(content))
        or bool(
            asked and re.search(_KIND_IS + re.escape(normalize_kind(asked).encode()), content, re.IGNORECASE)
        )
    )


def may_contain_needed_objects(path: str, content: Text, asked: str) -> bool:
    """Whether a file may contain scheduling objects, or jobs of the `asked` kind (empty: any job kind).

    The file's kind is inferred from its path if possible, else from the `kind:` fields in its text.
    """
    folder, _, name = path.rpartition("/")
    words = (name.partition(".")[0], folder.rpartition("/")[2].partition(".")[0])
    kind = type_meta_from_path(path).get("kind") or next(filter(None, map(KIND_NAMES.get, words)), None)
    jobs = [normalize_kind(asked)] if asked else [each.declared.kind.name for each in READERS]
    needed = "|".join(map(re.escape, [*(each.name for each in KINDS), *jobs])).encode()
    text = content if kind is None else f"kind: {kind}".encode()
    return re.search(rb"%b(?:%b)(?:List)?\b" % (_KIND_IS, needed), text, re.IGNORECASE) is not None


def is_troubleshoot_errors_file(path: str) -> bool:
    """Whether troubleshoot.sh has saved in this file why it could not list a kind."""
    return path.endswith("-errors.json")


def type_meta_from_path(path: str) -> dict[str, Any]:
    """Infer `apiVersion` and `kind` from a path in a support bundle, whose objects may lack them."""
    found = _RESOURCE.search(path)
    kind = None if found is None else _BY_FILE.get(_SHORT.get(found[1], found[1].replace("-", "")))
    return {} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}


def is_cluster_info_file_name(path: str) -> bool:
    """Whether only `kubectl cluster-info dump --output-directory` writes a file of this name."""
    return path.rpartition("/")[2] in ("replication-controllers.json", "replication-controllers.yaml")


def is_cluster_info_output(content: Text, parts: int) -> bool:
    """Whether a text is the output of `kubectl cluster-info dump`. `parts` is its number of documents."""
    return parts > 1 and any(content.find(mark) >= 0 for mark in _CLUSTER_INFO)
