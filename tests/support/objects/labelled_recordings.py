"""Recordings of a real Kueue, in which a Job and its Pods get the two labels of a gang."""

from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from support.running.observed import recorded


def with_gang(recording, job, gang="ring"):
    changes = recorded(f"kueue/{recording}")
    for body in (each["object"] for each in changes):
        if body["kind"] in ("Job", "Pod") and body["metadata"]["name"].startswith(job):
            pod = body["spec"]["template"] if body["kind"] == "Job" else body
            pod["metadata"]["labels"] |= {GANG_NAME: gang, GANG_MINIMUM: "3"}
    return changes


def until_refusal(changes):
    """Return the changes up to Kueue's first refusal."""
    reasons = [each["object"].get("reason") for each in changes]
    return changes[: reasons.index("Pending") + 1]


def deletion_of_jobs(changes):
    owned = (each["object"] for each in changes if each["object"]["kind"] in ("Job", "Workload"))
    last = {body["metadata"]["uid"]: body for body in owned}
    return [{"type": "DELETED", "object": body} for body in last.values()]
