"""Validates where the data of a volume is, as far as scheduling reads that.

Source: Kubernetes 1.37, pkg/apis/core/validation.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.admission import faults
from ganger.domain.admission.api_types.core import SharedVolumeSources
from ganger.domain.admission.api_types.structs import fields_of, json_name
from ganger.domain.admission.claims.checks import Faults, driver_name, required_fields

_REQUIRED = {
    "aws_elastic_block_store": ("volume_id",),
    "ephemeral": ("volume_claim_template",),
    "gce_persistent_disk": ("pd_name",),
    "iscsi": ("target_portal", "iqn"),
    "local": ("path",),
    "persistent_volume_claim": ("claim_name",),
    "rbd": ("monitors", "image"),
}


def sources_in(volume: SharedVolumeSources, among: type[SharedVolumeSources]) -> dict[str, Any]:
    """The fields of the struct `among` that `volume` sets."""
    return {name: source for name in fields_of(among) if (source := getattr(volume, name)) is not None}


def source_faults(path: str, sources: Mapping[str, Any]) -> Faults:
    for index, (name, source) in enumerate(sources.items()):
        at = f"{path}.{json_name(name)}"
        if index > 0:
            yield faults.forbidden(at, "may not specify more than 1 volume type")
        elif name == "csi":
            yield from driver_name(f"{at}.driver", source.driver)
        elif name in _REQUIRED:
            yield from required_fields(at, source, *_REQUIRED[name])
