"""The controllers of a simulated cluster, in the order in which they act."""

from ganger.worker.controllers.binder import Binder
from ganger.worker.controllers.claim_release import ClaimRelease
from ganger.worker.controllers.claims_from_templates import ClaimsFromTemplates
from ganger.worker.controllers.controller import Controller

CONTROLLERS: tuple[type[Controller], ...] = (
    ClaimRelease,
    ClaimsFromTemplates,
    Binder,
)
