"""Karpenter's NodePool, which says which nodes it may add. Source: karpenter.sh/v1."""

from typing import Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.traits import Traits
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields

NODE_POOL: Final = ReadKind(
    Kind(
        name="NodePool",
        group="karpenter.sh",
        versions=("v1",),
        plural="nodepools",
        namespaced=False,
        traits=Traits(
            shares_out=True,
            tested=("spec.limits", "spec.template.spec.requirements", "spec.template.spec.taints"),
        ),
    ),
    fields(
        spec=fields(
            "replicas",
            limits=FieldContent.AMOUNTS,
            template=fields(
                metadata=fields(labels=FieldContent.LABELS),
                spec=fields(
                    requirements=fields("operator", "key values"),
                    taints=fields("effect", "key value"),
                    nodeClassRef=fields("kind", "name"),
                ),
            ),
        ),
        status=fields(conditions=CONDITIONS),
    ),
)
