"""What a reader tells of the object of a job. The rest of ganger knows no kind of job."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any, ClassVar, NamedTuple

from ganger.domain.findings.finding import Quoted
from ganger.live.read_kinds.declaration import ReadKind

FieldPath = tuple[str | int, ...]
"""The way to a field of an object: `("spec", "template")`."""


class PodRole(NamedTuple):
    """A `number` of Pods that are made from one `template`, a PodTemplateSpec.

    `path` leads to the template in the object of the job, and is empty if its controller composes it.
    """

    name: str
    number: int
    template: Mapping[str, Any] | None
    path: FieldPath = ()


class JobFacts(NamedTuple):
    """What the object of a job says.

    `roles` are the Pods that it wants now, or would want if it were not suspended. `minimum` is how many of
    them are enough to start; None for all. `suspended` leads to the field which suspends it, if that is set.
    `succeeded` and `failed` are its final condition.
    """

    roles: tuple[PodRole, ...]
    minimum: int | None = None
    suspended: FieldPath = ()
    succeeded: Quoted | None = None
    failed: Quoted | None = None


class JobReader(ABC):
    """Reads the objects of one kind of job."""

    declared: ClassVar[ReadKind]

    @abstractmethod
    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Raises ValueError, with field and rule, if the object is not what its kind says."""
