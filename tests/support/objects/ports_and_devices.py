"""Random clusters in which a gang competes with single Pods for host ports, DRA devices and cpu."""

import random

from ganger.testing.manifests import group, node, pod
from support.objects.devices import claim, device, pool, request, resource

PORTS = (
    {"hostPort": 80},
    {"hostPort": 80, "hostIP": "10.0.0.1"},
    {"hostPort": 80, "hostIP": "10.0.0.2"},
    {"hostPort": 80, "protocol": "UDP"},
    {"hostPort": 90},
)
TAINT = {"key": "xid", "effect": "NoSchedule"}


class PortsAndDevices:
    """`cluster` has the nodes and their devices. Each of `others` is a Pod for one node, which may not fit.

    The gang has `size` equal Pods, and with `has_leader`, one more Pod that differs.
    """

    def __init__(self, seed, *, with_ports, with_devices):
        self._random = random.Random(seed)
        self._with_ports = with_ports
        self._with_devices = with_devices
        self.cluster = [resource("DeviceClass", "gpu")]
        self.others = []
        for name in (f"n{number}" for number in range(self._random.randint(3, 6))):
            self._add_node(name)
        self._member = self._pod_fields("member")
        self._leader = self._pod_fields("leader")
        self.size = self._random.randint(2, 4)
        self.has_leader = self._random.random() < 0.25

    def members(self, count, **fields):
        return [pod(f"member-{number}", **self._member, **fields) for number in range(count)]

    def gang(self):
        leaders = [pod("leader", group="gang", **self._leader)] if self.has_leader else []
        return [group("gang", self.size + len(leaders)), *leaders, *self.members(self.size, group="gang")]

    def _add_node(self, name):
        chance = self._random.random
        self.cluster.append(node(name, labels={"name": name}, unschedulable=chance() < 0.1))
        devices = [
            device(f"d{number}", self._random.choice("aab"), taints=[TAINT] if chance() < 0.1 else [])
            for number in range(self._random.choice((0, 2, 4, 4, 6)))
        ]
        if devices:
            self.cluster.append(pool(devices, name))
        for other in (f"on-{name}-{number}" for number in range(self._random.randint(1, 2))):
            fields = self._pod_fields(other, share=0.6)
            policy = "Never" if chance() < 0.7 else "Always"
            self.others.append(pod(other, nodeSelector={"name": name}, restartPolicy=policy, **fields))

    def _pod_fields(self, name, share=1.0):
        """Return the arguments of `pod`. `share` is the chance of host ports, and that of a claim."""
        choose = self._random.choice
        fields = {"cpu": choose((500, 2000, 3000))}
        if self._with_ports and self._random.random() < share:
            fields["ports"] = [{"containerPort": 1, **port} for port in choose(([choose(PORTS)], PORTS[-2:]))]
        if self._with_devices and self._random.random() < share:
            tolerations = choose(([], [], [{"key": "xid", "operator": "Exists"}]))
            wanted = request(choose((None, None, "a")), count=choose((1, 2, 3)), tolerations=tolerations)
            requests = choose(([wanted], [wanted], [wanted, wanted | {"count": 1}]))
            self.cluster.append(resource("ResourceClaimTemplate", name, spec=claim(name, *requests)["spec"]))
            fields["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": name}]
        return fields
