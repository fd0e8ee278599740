"""Which taints report a fault."""

import pytest

from ganger.domain.kube.taints import NO_SCHEDULE, Taint, indicates_broken_node_or_device, is_safe_to_tolerate

FAULTS = """
nvidia.com/gpu-xid-error=true nvlink.health/link-down gpu.health/memory gpu.nvidia.com/xid=79
gpu.nvidia.com/gpu-lost amd-gpu-unhealthy sagemaker.amazonaws.com/node-health-status=Unschedulable
remediator.kubernetes.azure.com/unschedulable aiinfra/nccl-healthcheck=suspect medik8s.io/remediation
autopilot.ibm.com/gpuhealth=EVICT node.kubernetes.io/disk-pressure node.kubernetes.io/out-of-service
example.com/gpu-xid=79 hardware=faulty ecc-errors gpu=xid79 SysLogsXIDError pool=quarantine bad_gpu
"""
PURPOSES = """
nvidia.com/gpu=present node-role.kubernetes.io/control-plane CriticalAddonsOnly reserved tier=default
team=health dedicated=error-analysis health.example.com/gpu fault-tolerant=true hardware=h100 healthcare
kubernetes.azure.com/scalesetpriority=spot failure-domain=a run=3ecc41 no-scale-down
"""


def taint(text):
    key, _, value = text.partition("=")
    return Taint(key, value, NO_SCHEDULE)


@pytest.mark.parametrize("text", FAULTS.split())
def test_health_taints_are_classified_as_faults_not_to_be_tolerated(text):
    assert (indicates_broken_node_or_device(taint(text)), is_safe_to_tolerate(taint(text))) == (True, False)


@pytest.mark.parametrize("text", PURPOSES.split())
def test_a_taint_that_dedicates_nodes_is_no_fault(text):
    assert (indicates_broken_node_or_device(taint(text)), is_safe_to_tolerate(taint(text))) == (False, True)
