"""The steps of the scheduling cycle: gangs, trees of groups, topology domains, preemption, diagnosis.

Start with `../cycle.py`, then `gang.py`.

Small differences from kube-scheduler 1.37.2, besides those in docs/reference/compatibility.md:

- `0/1 placements are available` appears only for trees and topology constraints.
- A refused preemption names no ResourceClaims.
- `PodGroupInitiallyScheduled` stays True. `PodGroupScheduled` of 1.36 is not written.
- Without nodes, a gang is Unschedulable, and no SchedulerError.
- Quantities are exact up to 10**128, and do not overflow.
- A refused attempt also clears the nominated nodes of untried members.
- Repeated Events are counted in `series` by hour, while the Pod and the note stay the same.
- Equal members are tried by their position in the log.
- Pods below a missing group or a cycle of parents get a condition after five minutes, as in 1.38.
- Pods below more than 32 levels are never tried. In 1.37.2, that holds below a sixth level.
- The queueing hints of a single Pod follow its missing resources. It is not retried every 5 minutes.
"""
