"""All kinds that are only read. `needed_kinds.py` adds the gangs of other systems, which load slowly."""

from typing import Final

from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.read_kinds.gang_queues import BIND_REQUEST, GANG_QUEUE_KINDS
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_KINDS
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_kinds.policies import POLICY_KINDS
from ganger.interpreting.workloads.trimming.declaration import ReadKind

READ_KINDS: Final[tuple[ReadKind, ...]] = (
    *(reader.declared for reader in READERS),
    *(kind for reader in READERS for kind in reader.named_kinds),
    *POLICY_KINDS,
    *GANG_QUEUE_KINDS,
    BIND_REQUEST,
    *KUEUE_KINDS,
    NODE_POOL,
)
