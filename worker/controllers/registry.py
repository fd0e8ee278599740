"""The controllers of a simulated cluster, in the order in which they act."""

from ganger.worker.controllers.binder import Binder
from ganger.worker.controllers.claim_release import ClaimRelease
from ganger.worker.controllers.claims_from_templates import ClaimsFromTemplates
from ganger.worker.controllers.controller import Controller
from ganger.worker.controllers.detacher import Detacher
from ganger.worker.controllers.ephemeral_volumes import EphemeralVolumeController
from ganger.worker.controllers.persistent_volumes import PersistentVolumeController
from ganger.worker.controllers.provisioner import Provisioner
from ganger.worker.controllers.volume_claims import VolumeClaimController

CONTROLLERS: tuple[type[Controller], ...] = (
    ClaimRelease,
    ClaimsFromTemplates,
    EphemeralVolumeController,
    PersistentVolumeController,
    VolumeClaimController,
    Provisioner,
    Detacher,
    Binder,
)
