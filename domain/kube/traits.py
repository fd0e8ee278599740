"""The traits of a kind, which say what a change of its objects means. Each kind declares its own."""

from typing import Final

import msgspec


class Traits(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """By default, each creation, edit and deletion is a candidate for blame, and is undone in trials."""

    belongs_to_job: bool = False
    """Each object is a job, or is made for one. Its life is no change of the cluster."""
    is_claim: bool = False
    """An object is a request, as a job is. Its creation is no change. With an owner, it is a job's."""
    is_evaluated: bool = True
    """False if ganger cannot tell what an object does to a job, so that no trial can test its changes."""
    tested: tuple[str, ...] = ()
    """The fields whose effect a trial shows. Without any, no creation or deletion counts as tested."""
    only_restricts: bool = False
    """The deletion of an object stops no job."""
    shares_out: bool = False
    """An object divides capacity. The objects of other kinds may protect something."""
    is_reported: bool = False
    """A driver writes the objects, and would overwrite an edit. They concern the jobs of all namespaces."""
    is_part_of_node: bool = False
    """An object has the name of a node, and comes and goes with that node."""
    has_data: bool = False
    """A new object of the same name would lack the data of a deleted object."""
    compared_status: tuple[str, ...] = ()
    """The fields of the status whose changes count."""
    edit_sign: tuple[str, ...] = ()
    """The path of the field whose new value shows an edit of the fields that the log lacks."""
    gauges: tuple[str, ...] = ()
    """The fields that a program measures, and rewrites all day."""
    immutable: tuple[str, ...] = ()
    """The fields, such as `spec.volumeMode`, to which only a new object can give their old value."""
    frozen_by: str = ""
    """A field of the spec. While it is set, the API server may refuse each edit of the spec."""


DEFAULT_TRAITS: Final = Traits()
OF_JOB: Final = Traits(belongs_to_job=True)
