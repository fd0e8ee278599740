"""Small clusters, jobs with several roles, and a plain model of where their Pods may go.

The model shares no code with ganger. It tries every Pod on every node, in every order.
"""

import random
from collections import Counter
from typing import NamedTuple

from ganger.testing import composite, group, node, pod

RACK, HOST = "rack", "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


class Host(NamedTuple):
    name: str
    gpus: int
    cpu: int
    model: str = "old"
    rack: str | None = "r0"
    is_tainted: bool = False

    def label(self, key):
        return self.name if key == HOST else self.rack


class Role(NamedTuple):
    """Equal Pods, with the label `app: NAME`. `near` and `apart` are such a name and a node label."""

    name: str
    group: str
    pods: int
    gpus: int
    cpu: int
    model: str | None = None
    tolerates: bool = False
    has_port: bool = False
    near: tuple[str, str] | None = None
    apart: tuple[str, str] | None = None
    spreads: bool = False


class Group(NamedTuple):
    name: str
    minimum: int
    in_one_rack: bool = False
    children: tuple = ()

    def leaves(self):
        return [leaf for child in self.children for leaf in child.leaves()] or [self.name]


class World(NamedTuple):
    hosts: list[Host]
    roles: list[Role]
    job: Group
    running: tuple[tuple[Role, Host], ...] = ()


def draw_world(seed, *, rules):
    """Return a job of at most seven Pods, and nodes that are about large enough for it."""
    rng = random.Random(seed)
    names = "abc"[: rng.randint(2, 3)]
    is_tree = rng.random() < 0.5
    groups = {name: rng.choice("xyz") if is_tree else "job" for name in names}
    roles = [_draw_role(rng, name, groups[name], [*names, "other"] if rules else []) for name in names]
    while sum(role.pods for role in roles) > 7 - rules:
        roles = [role._replace(pods=max(role.pods - 1, 1)) for role in roles]
    hosts = [
        Host(
            f"n{number}",
            rng.choice((2, 3, 4, 4, 6, 8)),
            rng.choice((4, 6, 8, 12)),
            rng.choice(("new", "old")),
            rng.choice(("r0", "r0", "r0", "r1", "r1", "r2", None)),
            rng.random() < 0.15,
        )
        for number in range(rng.randint(2, 5))
    ]

    def leaf(name):
        pods = sum(role.pods for role in roles if role.group == name)
        return Group(name, max(pods - rng.choice((0, 0, 0, 1, 2)), 1), rng.random() < 0.25)

    def parent(name, children):
        minimum = max(len(children) - (rng.random() < 0.25), 1)
        return Group(name, minimum, rng.random() < 0.2, tuple(children))

    children = [leaf(name) for name in dict.fromkeys(groups.values())]
    if is_tree and len(children) > 1 and rng.random() < 0.3:
        children = [children[0], parent("inner", children[1:])]
    other = Role(
        "other", "", 1, 0, 1, apart=rng.choice((None, (rng.choice(names), rng.choice((HOST, RACK)))))
    )
    running = ((other, rng.choice(hosts)),) if rules else ()
    return World(hosts, roles, parent("job", children) if is_tree else children[0], running)


def _draw_role(rng, name, own_group, apps):
    def term(share):
        return (rng.choice(apps), rng.choice((HOST, RACK))) if apps and rng.random() < share else None

    return Role(
        name,
        own_group,
        pods=rng.randint(1, 3),
        gpus=rng.choice((0, 1, 2, 2, 3, 4)),
        cpu=rng.choice((1, 2, 3, 4)),
        model=rng.choice((None, None, None, "new", "old")),
        tolerates=rng.random() < 0.5,
        has_port=rng.random() < 0.15,
        near=term(0.25),
        apart=term(0.35),
        spreads=bool(apps) and rng.random() < 0.15,
    )


# The model


def may_join(world, placed, role, host):
    """Whether one more Pod of `role` may go to `host`. `placed` are pairs of a role and a host."""
    placed = [*world.running, *placed]
    here = [role, *(each for each, where in placed if where == host)]
    if sum(each.gpus for each in here) > host.gpus or sum(each.cpu for each in here) > host.cpu:
        return False
    if role.model not in (None, host.model) or (host.is_tainted and not role.tolerates):
        return False
    if sum(each.has_port for each in here) > 1:
        return False

    def shares(key, where):
        return host.label(key) is not None and host.label(key) == where.label(key)

    for each, where in placed:
        for one, other in ((role, each), (each, role)):
            if one.apart and one.apart[0] == other.name and shares(one.apart[1], where):
                return False
    if role.near:
        app, key = role.near
        wanted = [where for each, where in placed if each.name == app and where.label(key) is not None]
        is_first = app == role.name and not wanted and host.label(key) is not None
        if not (is_first or any(shares(key, where) for where in wanted)):
            return False
    if role.spreads:
        racks = {each.rack for each in world.hosts if role.model in (None, each.model)} - {None}
        counts = Counter(where.rack for each, where in placed if each == role)
        return host.rack is not None and counts[host.rack] == min(counts[rack] for rack in racks)
    return True


def has_started(job, placed):
    """Whether `job` has its minimum, and each group that has any Pod on a node is whole and in its rack."""
    own = [(role, host) for role, host in placed if role.group in job.leaves()]
    racks = {host.rack for _, host in own}
    if job.in_one_rack and (len(racks) > 1 or None in racks):
        return False
    begun = [child for child in job.children if any(role.group in child.leaves() for role, _ in own)]
    if not all(has_started(child, own) for child in begun):
        return False
    return len(begun if job.children else own) >= job.minimum


def placements(world, allowed=None):
    """Yield each set of Pods on nodes that some order reaches. `allowed` limits the (role, host) pairs."""
    seen, stack = {frozenset()}, [()]
    while stack:
        yield (placed := stack.pop())
        pairs = Counter(placed)
        for role in world.roles:
            for host in world.hosts if sum(each == role for each, _ in placed) < role.pods else ():
                is_allowed = allowed is None or pairs[role, host] < allowed[role, host]
                key = frozenset(Counter((*placed, (role, host))).items())
                if is_allowed and key not in seen and may_join(world, placed, role, host):
                    seen.add(key)
                    stack.append((*placed, (role, host)))


def fits(world):
    return any(has_started(world.job, placed) for placed in placements(world))


def is_valid(world, placed):
    """Whether the job has started, and its Pods could go to these nodes in some order."""
    reachable = placements(world, Counter(placed))
    return has_started(world.job, placed) and any(len(each) == len(placed) for each in reachable)


# The manifests


def manifests_of(world):
    nodes = [
        node(
            host.name,
            gpu=host.gpus or None,
            cpu=str(host.cpu),
            labels={HOST: host.name, "model": host.model} | ({RACK: host.rack} if host.rack else {}),
            taints=[{"key": "special", "effect": "NoSchedule"}] * host.is_tainted,
        )
        for host in world.hosts
    ]
    running = [_pod(role, f"{role.name}-0", node=host.name) for role, host in world.running]
    pods = [
        _pod(role, f"{role.name}-{number}", group=role.group)
        for role in world.roles
        for number in range(role.pods)
    ]
    return [*nodes, *running, *_groups(world.job, {}), *pods]


def _groups(job, parent):
    spec = {"schedulingConstraints": {"topology": [{"key": RACK}]}} if job.in_one_rack else {}
    own = (composite if job.children else group)(job.name, job.minimum, **parent, **spec)
    return [own, *(each for child in job.children for each in _groups(child, {"parent": job.name}))]


def _pod(role, name, **spec):
    def term(app, key):
        return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}

    rules = {"podAffinity": role.near, "podAntiAffinity": role.apart}
    spec["affinity"] = {kind: {REQUIRED: [term(*rule)]} for kind, rule in rules.items() if rule}
    spec["nodeSelector"] = {"model": role.model} if role.model else {}
    spec["tolerations"] = [{"key": "special", "operator": "Exists"}] * role.tolerates
    spread = term(role.name, RACK) | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    spec["topologySpreadConstraints"] = [spread] * role.spreads
    labels = {"app": role.name, "index": name}
    made = pod(name, gpu=role.gpus or None, cpu=str(role.cpu), labels=labels, **spec)
    made["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}] * role.has_port
    return made


def placed_by(world, state):
    """Return the (role, host) pairs of the job's bound Pods."""
    roles, hosts = {role.name: role for role in world.roles}, {host.name: host for host in world.hosts}
    bound = ((each.name.partition("-")[0], each.node) for each in state.pods.values() if each.node)
    return [(roles[role], hosts[host]) for role, host in bound if role in roles]
