"""The parameters that the log, the attempts and the rejections share."""

from fastapi import Request
from pydantic import BaseModel, Field

from ganger.api.subjects import resolve_parameter
from ganger.domain.kube.phrase import Ref
from ganger.history.selection import EventSelection
from ganger.history.times.moments import MOMENT_FORMS
from ganger.questions.named_objects import Purpose
from ganger.worker.cluster_view import ClusterView


class SinceUntilQuery(BaseModel):
    """A period. An empty value, as a form sends it, selects all."""

    since: str | None = Field(None, description=f"from this time on: {MOMENT_FORMS}")
    until: str | None = Field(None, description=f"up to and including this time: {MOMENT_FORMS}")


class SelectionQuery(SinceUntilQuery):
    """A period and an object. An empty value, as a form sends it, selects all."""

    object: str | None = Field(
        None, description="only this job, Pod, or group with its tree: `ml/train` or `podgroup/ml/train`"
    )

    def to_selection(self, request: Request, cluster: ClusterView) -> EventSelection:
        """Return the selection for the request's user. Raises as `find_object`."""
        return EventSelection(since=self.since, until=self.until, object=self.find_object(request, cluster))

    def find_object(self, request: Request, cluster: ClusterView, namespace: str | None = None) -> Ref | None:
        """Return what `object` names. It can block. Raises BadRequest, Forbidden or NotFound."""
        if not self.object:
            return None
        return resolve_parameter(request, cluster, self.object, Purpose.HISTORY, namespace=namespace).ref
