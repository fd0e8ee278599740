"""The Events about the objects of a job, without the refusals that mean nothing."""

import re
from typing import Final

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.wording import plural
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.view import JobView
from ganger.domain.workloads.read_kinds.events import events_about

_EXISTS: Final = re.compile(r'([a-z]+)[\w.]* "([^"]+)" already exists$')


def events_of_job(state: State, job: JobView, uid: str) -> list[Quoted]:
    """Those about the object with `uid` in the namespace of `job`, the newest first."""
    every = events_about(state, job.ref.namespace, uid)
    return [each for each in every if not _is_second_creation(job, each.message)]


def _is_second_creation(job: JobView, message: str) -> bool:
    """A controller with an old cache creates a part of its job twice. Each line is about one object."""
    if not message.endswith("already exists"):
        return False
    own = {(plural(part.ref.kind).lower(), part.ref.name) for part in job.parts[1:]}
    return all(found and found.groups() in own for found in map(_EXISTS.search, message.splitlines()))
