"""The setting that says where Cluster Autoscaler writes its status.

ganger does not search for the status, since any user can create a ConfigMap of that name.
"""

import os
from typing import Final

from ganger.domain.errors import BadRequest
from ganger.interpreting.admission.names import dns_label_errors
from ganger.interpreting.workloads.read_kinds.autoscaler_status import DEFAULT_STATUS_NAMESPACE

NAMESPACE_VARIABLE: Final = "GANGER_AUTOSCALER_NAMESPACE"


def autoscaler_namespace() -> str:
    """Return the namespace of the status. Raises BadRequest if the variable is no namespace's name."""
    namespace = os.environ.get(NAMESPACE_VARIABLE) or DEFAULT_STATUS_NAMESPACE
    if dns_label_errors(namespace):
        rule = "must be the name of a namespace, such as kube-system"
        raise BadRequest(f'{NAMESPACE_VARIABLE}: Invalid value: "{namespace}": {rule}')
    return namespace
