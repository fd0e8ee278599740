"""The flags of kubectl that override a kubeconfig's entries."""

from dataclasses import dataclass


@dataclass(frozen=True, repr=False)
class Overrides:
    """The values of kubectl's flags that override a kubeconfig. A flag that is not given is empty."""

    as_group: tuple[str, ...] = ()
    as_uid: str = ""
    as_user: str = ""
    cluster: str = ""
    insecure_skip_tls_verify: bool = False
    request_timeout_s: float = 0
    token: str = ""
    user: str = ""


NO_OVERRIDES = Overrides()
