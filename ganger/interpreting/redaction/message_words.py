"""The words that Kubernetes and its add-ons write. Any other word of a message may be a name."""

from typing import Final

MESSAGE_WORDS: Final = frozenset(
    """
    a above access accommodate account action active add adding address admission admit admitted affinity
    affinity/selector after again all allocatable allocate allowed alone already an and annotation another
    anti-affinity any api appear application are as assign assigned at attach attached attaching attempt auth
    authorization authorized available back-off backed backoff base baseline basic be because been before
    being below between bind binding blocked boost both bound but by call called calling can canceled
    cancelling cannot capabilities capacity change check checks chief child claim claims class cluster
    cluster-autoscaler code command compatible completed composite computed condition config configmap
    configmaps configuration configured conflict connect connection considered constraint constraints
    consumers container containerd containers context controller could couldn count cpu crash create created
    creating creation critical current currently daemon deactivated deadline deallocate deallocation default
    default-scheduler delete deleted deleting deletion denied denies depth desc determine device devices dial
    did didn dir directory disallowed disk disruption dns does doesn domain down drifted driver due dynamic
    each effective eligible empty encountered ended endpoints enforce enough ephemeral ephemeral-storage equal
    error evaluation evaluator even every evicted eviction exceed exceeded exceeding exceeds executable
    execute executor exhausted exist existing exists exit exited expected expired failed false feasible fewer
    file find finds finished first fit fits fix flavor flavors for forbidden found free from gang ganger gangs
    gated gates gets given got gpu greater group groups had handler has have head healthy held helpful hidden
    hierarchy higher hold holds host http https i/o id if ignored image images immediate imminent in in-use
    incoming incompatible incomplete init inodes installed instance insufficient internal into invalid io ipc
    is it its job job-controller jobs karpenter key killed kube-scheduler kubelet kubernetes label latest
    launch launched launcher least less limit limited limitrange limits limits.cpu limits.memory
    limits.nvidia.com liveness local looking lost low lower manifest many marking master match matching max
    maximum may member members memory min minimum missing mode more most mount mounted mounts multi must name
    namespace namespaces needed needs network new newly no node node-pool nodeclaim nodeclaims nodepool
    nodepools nodes nominated non-default non-empty non-existent none not nothing number nvidia.com occurred
    of offering offerings on once one ongoing only oom optimistic or other out over overhead overused own
    owner parent partition path pending per permission persistent persistentvolume persistentvolumeclaim pid
    pids placement placements platform plugin pod pod-group podgroup pods podset podsets policy pool pools
    ports possibly posting potential pre pre-filter preempt preempted preemptee preempting preemption
    preemptor present previously prioritization priority priorityclass privileged probe process progress
    progressing provided provisioner provisioning ps pull pulled pulling pv pvc qps queue queued quota quotas
    raise ratio re-queuing reached readiness ready reason reclaim reclaimed recreate reference references
    refused registered rejected rejection released remaining remove replicas repository request requested
    requests requests.cpu requests.memory requests.nvidia.com required requirements reservation reserved
    resolve resource resourceclaim resources resources.requests response restart restarting restricted resumed
    retries revision room root rpc rules run runnable running runs runtime runtimeclass s same sandbox
    satisfied satisfy scale scale-down scale-up scaled schedule scheduled scheduler scheduling secret secrets
    security see selector service serviceaccount set setup should shuffle shutdown sibling signal
    sigs.k8s.io/descheduler simulated since single size so some spec spec.containers specified specify spread
    start started starting startup status stays still stopped storage string submit succeeded successful
    successfully such supported suspend suspended t taint taints task tasks tcp tell template terminated
    terminating terms text than that the their then there they this time timed timeout to tolerate too
    toomanyrequests topology total trigger triggered true try type types uid unable unattached unauthorized
    unavailable unbound underutilized unexpected unhealthy unknown unmounted unpack unready unsatisfiable
    unschedulable until untolerated unused up updated usage use used uses using validating value victims
    violates violation volcano volume volumes wait waiting waits was webhook were when which while will with
    within without worker workload workloads would wouldn x509 yet zone
    ConfigMap consuming follower leader cohort events inactive prioritization reclamation
    attempted avoided belongs comes counts earlier fail freed full later longer paused releasing stayed stuck
    not-evaluated threshold
    allow allowable allows domains GPUs Non-preemptible overlapping Retry
    """.split()
)
"""Mostly those of schedulers, queues, the API server, controllers, the kubelet and autoscalers.

`didn't` is two words.
"""
