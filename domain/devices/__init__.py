"""Dynamic resource allocation: the devices of a cluster, the claims for them, and the allocator.

Start with `device_objects.py`, then `allocator.py`.

Small differences from kube-scheduler 1.37.2:

- The 257th consumer of a claim is refused during the attempt, not at the binding.
- Nothing is random: not a `shareID`, a generated claim name, or which unused claim is deallocated.
- A device that stops allowing multiple allocations stays in use. kube-scheduler gives it to one more claim.
- With `perDeviceNodeSelection`, a selector is not evaluated for the devices of other nodes.
- A refused Pod is retried after more kinds of change, such as a deleted ResourceSlice.
"""
