"""The ConfigMap that Cluster Autoscaler 1.34 writes, for a GPU group without nodes."""

from datetime import datetime
from typing import Any

import yaml

ERROR = {"errorCode": "QUOTA_EXCEEDED", "errorMessage": "account zzacme 4711 has no quota"}


def status_text(written: datetime, *, maximum: int = 8, has_failed: bool = False) -> str:
    probed = {"lastProbeTime": written.isoformat()}
    health = {"status": "Healthy", "cloudProviderTarget": 0, "minSize": 0, "maxSize": maximum}
    scale_up = {"status": "Backoff", "backoffInfo": ERROR} if has_failed else {"status": "NoActivity"}
    group = {"name": "gpu", "health": health | probed, "scaleUp": scale_up | probed}
    time = f"{written:%Y-%m-%d %H:%M:%S.%f %z %Z}"
    return yaml.safe_dump({"time": time, "autoscalerStatus": "Running", "nodeGroups": [group]})


def config_map(
    text: object, name: str = "cluster-autoscaler-status", namespace: str = "kube-system"
) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"status": text}}
