"""SparkApplication. Sources: sparkoperator.k8s.io/v1beta2, and Spark's "Running on Kubernetes".

Spark composes the Pods. Their templates here have the requests and the placement that its fields give them.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    CreationOrder,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    OwnerKind,
    PodRole,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.read_kinds.pod_templates import SECURITY_CONTEXT
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields

# Of `sparkConf`, only the properties that decide the Pods are read. Others can be secrets.
# Sources: Spark's Config.scala for Kubernetes, and spark-operator 2, submission.go. The operator passes the
# fields of the application to Spark as properties, after those of `sparkConf`. So a field goes first.


UNREAD: Final = "unreadSparkConf"
"""The derived field that names the properties which shape the Pods, and whose values are not stored."""

_COMPLETED: Final = "completedExecutors"
"""The derived field that counts the executors whose Pods have succeeded. The driver deletes these Pods."""

_NAME_LABEL: Final = "sparkoperator.k8s.io/app-name"
_ROLES: Final = ("driver", "executor")
_ROLE_PROPERTIES: Final = {
    "cores": "spark.{}.cores",
    "coreRequest": "spark.kubernetes.{}.request.cores",
    "coreLimit": "spark.kubernetes.{}.limit.cores",
    "memory": "spark.{}.memory",
    "memoryOverhead": "spark.{}.memoryOverhead",
}
_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    **{name.format(role): (role, field) for role in _ROLES for field, name in _ROLE_PROPERTIES.items()},
    **{f"spark.{role}.resource.gpu.amount": (role, "gpu", "quantity") for role in _ROLES},
    **{f"spark.{role}.resource.gpu.vendor": (role, "gpu", "name") for role in _ROLES},
    **{
        f"spark.dynamicAllocation.{field}": ("dynamicAllocation", field)
        for field in ("enabled", "initialExecutors", "minExecutors")
    },
    "spark.executor.instances": ("executor", "instances"),
    "spark.kubernetes.memoryOverheadFactor": ("memoryOverheadFactor",),
}
"""The field of the spec that is equivalent to each property."""
_NUMBERS: Final = ("cores", "quantity", "instances", "initialExecutors", "minExecutors")
_NOT_READ: Final = re.compile(
    r"spark\.kubernetes\.(?:(?:driver|executor)\.)?(?:node\.selector|podTemplateFile|scheduler\.name)"
    r"|spark\.(?:driver|executor)\.(?:memoryOverheadFactor|minMemoryOverhead|pyspark\.memory|resource(?=\.(?!gpu\.).*\.amount))"
    r"|spark\.kubernetes\.(?:driver|executor)\.volumes\.persistentVolumeClaim"
    r"|spark\.kubernetes\.(?:driver|executor)\.(?:annotation|label)(?=\..*(?:gpu|gang|group))"
    r"|spark\.kubernetes\.(?:driver|executor)\.pod\.featureSteps"
    r"|spark\.memory\.offHeap\.size"
)
_DERIVED_FROM: Final = re.compile(rb'"sparkConf"|"COMPLETED"')
"""Without a match in its JSON, a SparkApplication has no derived field, and need not be decoded."""

SPARK_CONF: Final = fields(" ".join(_FIELDS))


def _derived_fields(_name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
    """Name the `sparkConf` properties that ganger does not evaluate, and count the completed executors."""
    if not _DERIVED_FROM.search(text):
        return {}
    application = msgspec.json.decode(text)
    conf = _map_at(application, "spec", "sparkConf")
    unread = sorted({found[0] for found in map(_NOT_READ.match, conf) if found})
    completed = list(_map_at(application, "status", "executorState").values()).count("COMPLETED")
    return {name: value for name, value in ((UNREAD, unread), (_COMPLETED, completed)) if value}


def _map_at(application: Mapping[str, Any], part: str, field: str) -> Mapping[str, Any]:
    """Return a map of an object that has not been validated yet; empty if it is anything else."""
    section = application.get(part)
    found = section.get(field) if isinstance(section, dict) else None
    return found if isinstance(found, dict) else {}


def with_spark_conf(spec: ManifestSection) -> ManifestSection:
    """Fill the unset fields of a SparkApplication's spec from the equivalent `sparkConf` properties."""
    conf = spec.at("sparkConf")
    for name, path in _FIELDS.items():
        if name in conf.fields:
            spec = _with_default(spec, path, _parse_property(conf, name, path[-1]))
    return spec


def _parse_property(conf: ManifestSection, name: str, field: str) -> object:
    text = conf.text(name).strip()
    if field in _NUMBERS:
        if not re.fullmatch(r"[0-9]{1,9}", text):
            raise conf.invalid_value_error(name, "must be a whole number")
        return int(text)
    if field == "enabled":
        return text.lower() == "true"
    return f"{text}/gpu" if field == "name" else text


def _with_default(section: ManifestSection, path: tuple[str, ...], value: object) -> ManifestSection:
    field, below = path[0], path[1:]
    if below:
        value = _with_default(section.at(field), below, value).fields
    elif section.fields.get(field) is not None:
        return section
    return section._replace(fields={**section.fields, field: value})


_AS_IN_A_POD: Final = (
    "affinity hostNetwork nodeSelector priorityClassName runtimeClassName schedulerName tolerations".split()
)
_POD: Final = fields(
    "instances cores coreRequest coreLimit hostNetwork memory memoryLimit memoryOverhead",
    "serviceAccount priorityClassName runtimeClassName schedulerName",
    gpu=fields("quantity", "name"),
    labels=FieldContent.LABELS,
    nodeSelector=FieldContent.LABELS,
    affinity=fields(names="nodeAffinity podAffinity podAntiAffinity"),
    tolerations=fields("effect operator tolerationSeconds", "key value"),
    template=FieldContent.POD_TEMPLATE,
    securityContext=SECURITY_CONTEXT,
    podSecurityContext=SECURITY_CONTEXT,
)
_SIZE: Final = re.compile(r"(\d{1,12})(?:([kmgt])i?b?)?", re.IGNORECASE)
_LEAST_OVERHEAD_MIB: Final = 384
_RETRIES: Final = {
    "FAILING": ("onFailureRetries", "executionAttempts"),
    "SUBMISSION_FAILED": ("onSubmissionFailureRetries", "submissionAttempts"),
}


class SparkApplicationReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(
                name="SparkApplication",
                group="sparkoperator.k8s.io",
                versions=("v1beta2",),
                plural="sparkapplications",
                short=("sparkapp",),
            ),
            fields(
                f"{UNREAD} {_COMPLETED}",
                spec=fields(
                    "type suspend memoryOverheadFactor",
                    "batchScheduler",
                    driver=_POD,
                    executor=_POD,
                    dynamicAllocation=fields("enabled initialExecutors minExecutors"),
                    restartPolicy=fields("type onFailureRetries onSubmissionFailureRetries"),
                    nodeSelector=FieldContent.LABELS,
                    sparkConf=SPARK_CONF,
                ),
                status=fields(
                    "terminationTime executionAttempts submissionAttempts",
                    applicationState=fields("state", errorMessage=FieldContent.TEXT),
                ),
            ),
            derive=_derived_fields,
        ),
    )
    controller = "spark-operator"
    name_label = _NAME_LABEL
    preserves_unknown_fields = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a SparkApplication. With dynamic allocation, executors may go down to their minimum.

        An older log lacks `sparkConf`. So without `instances`, the number of running executors is not known.
        """
        name, spec, status = name_spec_and_status(manifest)
        spec = with_spark_conf(spec)
        dynamic, application = spec.at("dynamicAllocation"), status.at("applicationState")
        state, minimum = application.text("state"), None
        executors = spec.at("executor").number("instances", 0 if dynamic.path_if_true("enabled") else 1)
        if dynamic.path_if_true("enabled"):
            least = dynamic.number("minExecutors", 0)
            first = max(least, executors, dynamic.number("initialExecutors", 0))
            executors, minimum = least if state == "RUNNING" else first, 1 + least
        elif state == "RUNNING" and spec.at("executor").number("instances", None) is None:
            executors = 0
        elif state == "RUNNING":
            executors = max(0, executors - ManifestSection(manifest).number(_COMPLETED, 0))
        state_report = status.quote_status(
            self.controller, state, application.text("errorMessage"), "terminationTime"
        )
        is_retried = _will_be_resubmitted(state, spec.at("restartPolicy"), status)
        retry = f"its state is {state}, and its restartPolicy makes the operator submit it again"
        unchecked = []
        if dynamic.path_if_true("enabled") and not executors:
            unchecked.append("its executors are created on demand (dynamic allocation), and were not checked")
        if spec.at("nodeSelector").fields and any(spec.at(each, "nodeSelector").fields for each in _ROLES):
            unchecked.append("its operator's webhook rejects spec.nodeSelector together with that of a role")
        if isinstance(unread := manifest.get(UNREAD), list):
            unchecked += (f"{each} in its sparkConf was not checked" for each in unread)
        return JobFacts(
            (
                _build_spark_role(name, spec, "driver", 1),
                _build_spark_role(name, spec, "executor", executors),
            ),
            minimum,
            spec.path_if_true("suspend"),
            succeeded=state_report if state in ("COMPLETED", "SUCCEEDING") else None,
            failed=state_report
            if state in ("FAILED", "FAILING", "SUBMISSION_FAILED") and not is_retried
            else None,
            other_gang="spec.batchScheduler" if spec.text("batchScheduler") else "",
            order=CreationOrder(
                "the driver creates the executors once it is running", ("executor",), creator="driver"
            ),
            operator_status=OperatorStatus(OperatorProgress.WAITS, retry, state_report)
            if is_retried
            else None,
            unchecked=tuple(unchecked),
            adds_ports=True,
        )


def _will_be_resubmitted(state: str, policy: ManifestSection, status: ManifestSection) -> bool:
    """Whether the operator submits the application again. Source: spark-operator 2.5, ShouldRetry."""
    if state not in _RETRIES:
        return False
    allowed, made = _RETRIES[state]
    has_more = status.number(made, 0) <= policy.number(allowed, -1)
    return policy.text("type") == "Always" or (policy.text("type") == "OnFailure" and has_more)


def _build_spark_role(name: str, spec: ManifestSection, role: str, number: int) -> PodRole:
    """Build the PodRole of the driver or the executors.

    A custom Pod template makes its Pods unknown: Spark merges it with its own values, and ganger does not.
    """
    pod, marks = spec.at(role), {"spark-role": role}
    if pod.at("template").fields:
        return PodRole(role, number, None, (), tuple(marks.items()))
    limits: dict[str, object] = {"memory": f"{_total_memory_mib(spec, pod)}Mi"}
    requests = {**limits, "cpu": pod.text("coreRequest") or str(pod.number("cores", 1))}
    if pod.text("memoryLimit"):
        limits["memory"] = f"{_parse_size_mib(pod, 'memoryLimit')}Mi"
    if pod.text("coreLimit"):
        limits["cpu"] = pod.text("coreLimit")
    if (gpu := pod.at("gpu")).text("name"):
        limits[gpu.text("name")] = str(gpu.number("quantity", 0))
    placing = {
        "nodeSelector": spec.at("nodeSelector").fields,
        "schedulerName": spec.text("batchScheduler"),
        "serviceAccountName": pod.text("serviceAccount"),
        "securityContext": pod.at("podSecurityContext").fields,
        **{field: pod.fields[field] for field in _AS_IN_A_POD if field in pod.fields},
    }
    container: dict[str, object] = {
        "name": role,
        "image": pod.text("image") or spec.text("image") or "spark",
        "resources": {"requests": requests, "limits": limits},
    }
    if context := pod.at("securityContext").fields:
        container["securityContext"] = context
    template = {
        "metadata": {"labels": {**pod.at("labels").fields, _NAME_LABEL: name, **marks}},
        "spec": {"containers": [container], **{field: value for field, value in placing.items() if value}},
    }
    owner = OwnerKind("v1", "Pod") if role == "executor" else None
    return PodRole(role, number, template, (), tuple(marks.items()), owner=owner)


def _total_memory_mib(spec: ManifestSection, pod: ManifestSection) -> int:
    """Return a Spark Pod's heap plus memory overhead in MiB. Python and R get more overhead by default."""
    heap = _parse_size_mib(pod, "memory") or 1024
    factor = spec.text("memoryOverheadFactor") or ("0.4" if spec.text("type") in ("Python", "R") else "0.1")
    if not re.fullmatch(r"\d{0,3}\.?\d{1,9}", factor):
        raise spec.invalid_value_error("memoryOverheadFactor", "must be a number such as 0.1")
    overhead = _parse_size_mib(pod, "memoryOverhead")
    return heap + (max(int(heap * float(factor)), _LEAST_OVERHEAD_MIB) if overhead is None else overhead)


def _parse_size_mib(pod: ManifestSection, field: str) -> int | None:
    """Parse a JVM memory size, such as `512m` or `2g`, into MiB; None if the field is unset."""
    if not pod.text(field):
        return None
    found = _SIZE.fullmatch(pod.text(field))
    if found is None:
        raise pod.invalid_value_error(field, "must be a size such as 512m or 2g")
    return (int(found[1]) << 10 * "kmgt".index((found[2] or "m").lower())) >> 10
