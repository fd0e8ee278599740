"""The flags of kubectl that override a kubeconfig's entries."""

from dataclasses import dataclass


@dataclass(frozen=True, repr=False)
class Overrides:
    """Each field is named for its flag, and is empty if that is not given."""

    as_group: tuple[str, ...] = ()
    as_uid: str = ""
    as_user: str = ""
    cluster: str = ""
    insecure_skip_tls_verify: bool = False
    request_timeout_s: float = 0
    token: str = ""
    user: str = ""


NO_OVERRIDES = Overrides()
