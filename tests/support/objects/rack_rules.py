"""Rules between Pods that reach over a rack, as fields of a Pod. They select by the label `job`."""

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def _rule(kind, *requirements):
    term = {"topologyKey": "rack", "labelSelector": {"matchExpressions": list(requirements)}}
    return {"affinity": {kind: {REQUIRED: [term]}}}


def alone_in_rack(job):
    others = {"key": "job", "operator": "NotIn", "values": [job]}
    return _rule("podAntiAffinity", {"key": "job", "operator": "Exists"}, others)


def in_rack_of(job):
    return _rule("podAffinity", {"key": "job", "operator": "In", "values": [job]})


def spread_over_racks(job, *, max_skew, **more):
    constraint = {"topologyKey": "rack", "maxSkew": max_skew, "whenUnsatisfiable": "DoNotSchedule", **more}
    return {"topologySpreadConstraints": [constraint | {"labelSelector": {"matchLabels": {"job": job}}}]}
