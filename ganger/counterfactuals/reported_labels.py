"""The labels of a node that report a fact, such as a driver's version. Another value would be untrue.

Sources: `kubeletLabels` of k8s.io/kubelet, `FeatureLabelNs` of node-feature-discovery, and the labelers of
gpu-feature-discovery. Labels such as `nvidia.com/mig.config` and `nvidia.com/gpu.deploy.driver` are settings.
"""

import re
from typing import Final

_OF_KUBELET: Final = re.compile(
    r"(?:beta\.|node\.)?kubernetes\.io/(?:arch|os|hostname|instance-type)"
    r"|(?:topology|failure-domain\.beta)\.kubernetes\.io/(?:region|zone)"
)
_DISCOVERED: Final = re.compile(
    r"(?:.+\.)?feature\.node\.kubernetes\.io/.+"
    r"|nvidia\.com/(?:cuda\..+|gfd\.timestamp|mig\.capable|gpu\.compute\..+)"
    r"|nvidia\.com/(?:gpu|mig-.+)\.(?:count|family|machine|memory|product|replicas|sharing-strategy)"
)
_VERSION: Final = re.compile(r"(?:.*[-_./])?(?:cuda|driver|firmware|kernel)[-_.]?version(?:[-_.].+)?")
_DISCOVERERS: Final = ("gpu-feature-discovery", "nfd-master", "node-feature-discovery")


def reports_fact(key: str, writer: str | None) -> bool:
    return is_discovered(key, writer) or bool(_OF_KUBELET.fullmatch(key) or _VERSION.fullmatch(key))


def is_discovered(key: str, writer: str | None) -> bool:
    """Whether a program sets the label by what it finds on the node, so that its absence is a report too."""
    return _DISCOVERED.fullmatch(key) is not None or (writer or "").endswith(_DISCOVERERS)
