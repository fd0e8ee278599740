"""The declaration of a kind that is only read: its names, and the fields that a log stores."""

import enum
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, get_args

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.stored_manifests import PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY


class FieldContent(enum.Enum):
    """The type of content of a retained field, which decides what redaction does with it."""

    PLAIN = enum.auto()
    """Numbers, times, and words that an API defines. They stay."""
    WORD = enum.auto()
    """One value that stays. An object or a list in its place is not retained: it could have anything."""
    NAME = enum.auto()
    """A name, or a uid, that somebody chose."""
    TEXT = enum.auto()
    """A message, in which any word can be a name."""
    LABELS = enum.auto()
    SELECTOR = enum.auto()
    """A LabelSelector."""
    AMOUNTS = enum.auto()
    """Quantities by the names of resources."""
    NAMES_BY_RESOURCE = enum.auto()
    NUMBERS_BY_NAME = enum.auto()
    """Numbers by names that somebody chose."""
    POD_TEMPLATE = enum.auto()
    """A PodTemplateSpec, of which only what decides its creation and scheduling is retained."""
    POD_PATCH = enum.auto()
    """A part of a PodTemplateSpec. It is trimmed like a whole one."""


type Fields = Mapping[str, Fields | FieldContent]
"""The retained fields of an object, or of each item of a list. The key `*` stands for any other key."""

CONDITIONS: Final[Fields] = {
    **dict.fromkeys(("type", "status", "reason", "lastTransitionTime"), FieldContent.PLAIN),
    "message": FieldContent.TEXT,
}

STATUS_CONDITIONS: Final[Fields] = {"status": {"conditions": CONDITIONS}}
"""A log stores the failed conditions of every kind. A kind declares this only if it needs all conditions."""

MAX_POD_SETS: Final = 18
"""The limit for a Workload of Kueue 0.19. Earlier versions allow 10 or 8."""
MIN_PARALLELISM: Final = "kueue.x-k8s.io/job-min-parallelism"
"""The annotation of a Job that Kueue may admit with fewer Pods."""
ADMISSION_GATES: Final = "kueue.x-k8s.io/admission-gated-by"
"""The annotation that gates a job of any kind, and its Workload, before the queue."""
REPLACED_SLICE: Final = "kueue.x-k8s.io/workload-slice-replacement-for"
"""The annotation of the Workload of an elastic job that grows. Its value is the key of the one before."""
SLICE_TOPOLOGY: Final = "kueue.x-k8s.io/podset-slice-required-topology"
TOPOLOGY_ANNOTATIONS: Final = (REQUIRED_TOPOLOGY, PREFERRED_TOPOLOGY, SLICE_TOPOLOGY)
"""Of a Pod template in any kind of job. The value of each is the key of a label of Nodes."""
SLICE_LAYERS: Final = "kueue.x-k8s.io/podset-slice-required-topology-constraints"
"""Of a Pod template, too. Its value is a list in JSON."""


def fields(plain: str = "", names: str = "", **others: Fields | FieldContent) -> Fields:
    """Declare the fields to store. Redaction leaves `plain` fields alone, and hides those in `names`."""
    return {
        **dict.fromkeys(plain.split(), FieldContent.PLAIN),
        **dict.fromkeys(names.split(), FieldContent.NAME),
        **others,
    }


def merged_fields(first: Fields | FieldContent, second: Fields | FieldContent) -> Any:
    """Return the union of two declarations of stored fields. In a conflict, the second wins."""
    if isinstance(first, FieldContent) or isinstance(second, FieldContent):
        return second
    return {**first, **{name: merged_fields(first.get(name, {}), each) for name, each in second.items()}}


def fields_of_struct(struct: type[msgspec.Struct]) -> Fields:
    return {
        field.encode_name: _nested_fields(field.type) or FieldContent.PLAIN
        for field in msgspec.structs.fields(struct)
    }


def _nested_fields(annotation: Any) -> Fields | None:
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct):
        return fields_of_struct(annotation)
    return next(filter(None, map(_nested_fields, get_args(annotation))), None)


class ReadKind(NamedTuple):
    """A kind that ganger only reads, with the fields that the log stores besides metadata (`kept`).

    Of the annotations, only `annotations`, `ADMISSION_GATES` and `INFER_GANG` are stored. `kind.versions` are
    the verified API versions; others are read too. `narrow_status` is a function that trims the status
    further. `if_managed` names a status counter that is stored only if the spec has `managedBy`, since the
    Pods may then be in another cluster. `derive` computes extra fields from an object's name and JSON, to
    summarize fields that must not be stored. `parse` rewrites the JSON before all of this, given the time of
    the observation.
    """

    kind: Kind
    kept: Fields
    annotations: tuple[str, ...] = ()
    narrow_status: Callable[[dict[str, Any]], dict[str, Any]] | None = None
    if_managed: str = ""
    derive: Callable[[str, bytes | msgspec.Raw], dict[str, Any]] | None = None
    parse: Callable[[bytes | msgspec.Raw, int], bytes | msgspec.Raw] | None = None

    @property
    def name(self) -> str:
        """The kind's name in the log and the State: `Job.batch`, `ResourceQuota`."""
        return self.kind.qualified_name

    def __hash__(self) -> int:
        """Hash only the kind, since lists of fields cannot be hashed."""
        return self.kind.__hash__()
