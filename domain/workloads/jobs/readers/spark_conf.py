"""The properties in the `sparkConf` of a SparkApplication that decide its Pods. Others can be secrets.

Sources: Spark's Config.scala for Kubernetes, and spark-operator 2, submission.go. The operator passes the
fields of the application to Spark as properties, after those of `sparkConf`. So a field goes first.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.kept.declaration import fields

UNREAD: Final = "unreadSparkConf"
"""The derived field that names the properties which shape the Pods, and whose values are not kept."""

_ROLES: Final = ("driver", "executor")
_OF_ROLE: Final = {
    "cores": "spark.{}.cores",
    "coreRequest": "spark.kubernetes.{}.request.cores",
    "coreLimit": "spark.kubernetes.{}.limit.cores",
    "memory": "spark.{}.memory",
    "memoryOverhead": "spark.{}.memoryOverhead",
}
_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    **{name.format(role): (role, field) for role in _ROLES for field, name in _OF_ROLE.items()},
    **{f"spark.{role}.resource.gpu.amount": (role, "gpu", "quantity") for role in _ROLES},
    **{f"spark.{role}.resource.gpu.vendor": (role, "gpu", "name") for role in _ROLES},
    **{
        f"spark.dynamicAllocation.{field}": ("dynamicAllocation", field)
        for field in ("enabled", "initialExecutors", "minExecutors")
    },
    "spark.executor.instances": ("executor", "instances"),
    "spark.kubernetes.memoryOverheadFactor": ("memoryOverheadFactor",),
}
"""The field of the spec that says the same as each property."""
_NUMBERS: Final = ("cores", "quantity", "instances", "initialExecutors", "minExecutors")
_NOT_READ: Final = re.compile(
    r"spark\.kubernetes\.(?:(?:driver|executor)\.)?(?:node\.selector|podTemplateFile|scheduler\.name)"
    r"|spark\.(?:driver|executor)\.(?:memoryOverheadFactor|pyspark\.memory|resource(?=\.(?!gpu\.).*\.amount))"
    r"|spark\.memory\.offHeap\.size"
)

SPARK_CONF: Final = fields(" ".join(_FIELDS))


def unread_properties(_name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
    """The field UNREAD of a SparkApplication, if it has such properties."""
    spec = msgspec.json.decode(text).get("spec") if b'"sparkConf"' in bytes(text) else None
    conf = spec.get("sparkConf") if isinstance(spec, dict) else None
    names = {found[0] for found in map(_NOT_READ.match, conf if isinstance(conf, dict) else ()) if found}
    return {UNREAD: sorted(names)} if names else {}


def with_spark_conf(spec: Section) -> Section:
    """`spec` with the values of `sparkConf` in the fields that it leaves out."""
    conf = spec.at("sparkConf")
    for name, path in _FIELDS.items():
        if name in conf.fields:
            spec = _with_default(spec, path, _value(conf, name, path[-1]))
    return spec


def _value(conf: Section, name: str, field: str) -> object:
    text = conf.text(name).strip()
    if field in _NUMBERS:
        if not re.fullmatch(r"[0-9]{1,9}", text):
            raise conf.invalid(name, "must be a whole number")
        return int(text)
    if field == "enabled":
        return text.lower() == "true"
    return f"{text}/gpu" if field == "name" else text


def _with_default(section: Section, path: tuple[str, ...], value: object) -> Section:
    field, below = path[0], path[1:]
    if below:
        value = _with_default(section.at(field), below, value).fields
    elif section.fields.get(field) is not None:
        return section
    return section._replace(fields={**section.fields, field: value})
