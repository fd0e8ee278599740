"""Why a cluster cannot be read: one line each, with what to do about it."""

from ganger.domain.errors import GangerError


class ClusterError(GangerError):
    """A cluster cannot be read."""


class BadKubeconfig(ClusterError):
    """A kubeconfig is missing, cannot be read, or does not say how to reach the cluster."""


class NoKubeconfig(BadKubeconfig):
    """Nothing says which cluster is meant: there is no kubeconfig, and no service account of a Pod."""


class CredentialsFailed(ClusterError):
    """There are no credentials, or the API server does not accept them."""


class Unreachable(ClusterError):
    """There is no connection to the API server, or no answer on it."""


class Silent(Unreachable):
    """An answer has begun, and then nothing came for too long."""


class RequestRefused(ClusterError):
    """The API server answered, but not with what was asked for; `code` is the HTTP status."""

    def __init__(self, message: str, *, code: int) -> None:
        super().__init__(message)
        self.code = code
