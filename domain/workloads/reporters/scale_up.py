"""What an autoscaler of nodes answers to a Pod that fits nowhere."""

from typing import NamedTuple

from ganger.domain.findings.finding import Quoted


class ScaleUpObstacle(NamedTuple):
    """Why no node is added, and what a user does about it. Both are ganger's words."""

    why: str
    remedy: str


class ScaleUpAnswer(NamedTuple):
    """`coming` says what the `autoscaler` adds. If that is empty, it adds nothing, for the `obstacles`.

    `node` is the Node that it means, if that has registered. It can be an old one. `claim` is its NodeClaim.
    """

    autoscaler: str
    said: Quoted
    coming: str = ""
    obstacles: tuple[ScaleUpObstacle, ...] = ()
    node: str = ""
    claim: str = ""
