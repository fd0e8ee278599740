"""The fields of jobs that ganger does not store, and that are known not to shape Pods or their placement.

A field that is listed here covers its subtree, unless its own fields are listed. A field that is neither read
nor listed gives "cannot tell". So add a field only after reading what its controller does with it. A few
fields here are read, but from the submitted manifest alone, or as untyped JSON. A harmless field can still
have a value that the operator refuses: `validation/operators/` has such rules.

Checked against the OpenAPI of Kubernetes 1.34, and the CRDs of JobSet 0.12, LeaderWorkerSet 0.10,
training-operator 1.9, mpi-operator, Kubeflow Trainer 2.0 to 2.3, KubeRay 1.7, spark-operator 2.5,
Volcano 1.15 and AppWrapper 1.2.
"""

from collections.abc import Mapping
from typing import Final

from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, fields

_KEYS: Final = FieldContent.LABELS
"""Of labels and annotations, the keys are examined."""
METADATA: Final[Fields] = {"annotations": _KEYS, "labels": _KEYS, "*": FieldContent.PLAIN}

_EXPRESSION: Final = fields("key operator values")
_SELECTOR: Final = fields("matchLabels", matchExpressions=_EXPRESSION)
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_POD_AFFINITY: Final = fields(
    _PREFERRED,
    requiredDuringSchedulingIgnoredDuringExecution=fields(
        "matchLabelKeys mismatchLabelKeys namespaces topologyKey",
        labelSelector=_SELECTOR,
        namespaceSelector=_SELECTOR,
    ),
)
_AFFINITY: Final = fields(
    nodeAffinity=fields(
        _PREFERRED,
        requiredDuringSchedulingIgnoredDuringExecution=fields(
            nodeSelectorTerms=fields(matchExpressions=_EXPRESSION, matchFields=_EXPRESSION)
        ),
    ),
    podAffinity=_POD_AFFINITY,
    podAntiAffinity=_POD_AFFINITY,
)
_RESOURCES: Final = fields(claims=fields("name request"))
_CONTAINER: Final = fields(
    "args command env envFrom imagePullPolicy lifecycle livenessProbe readinessProbe resizePolicy "
    "restartPolicyRules securityContext startupProbe stdin stdinOnce terminationMessagePath "
    "terminationMessagePolicy tty volumeDevices volumeMounts workingDir",
    ports=fields("name"),
    resources=_RESOURCES,
)
_VOLUME_WITHOUT_CLAIM: Final = fields(
    "azureFile cephfs configMap csi downwardAPI emptyDir fc flexVolume flocker gitRepo glusterfs hostPath "
    "image name nfs photonPersistentDisk projected quobyte scaleIO secret storageos"
)
_CLAIM: Final = fields("apiVersion kind metadata status", spec=fields(resources=fields("limits")))

POD_TEMPLATE: Final = fields(
    metadata=METADATA,
    spec=fields(
        "automountServiceAccountToken dnsConfig dnsPolicy enableServiceLinks evictionResponders hostAliases "
        "hostname hostnameOverride imagePullSecrets readinessGates securityContext setHostnameAsFQDN "
        "shareProcessNamespace subdomain",
        affinity=_AFFINITY,
        containers=_CONTAINER,
        initContainers=_CONTAINER,
        resourceClaims=fields("name resourceClaimName resourceClaimTemplateName"),
        resources=_RESOURCES,
        schedulingGates=fields("name"),
        tolerations=fields("effect key operator tolerationSeconds value"),
        topologySpreadConstraints=fields(
            "matchLabelKeys maxSkew minDomains nodeAffinityPolicy nodeTaintsPolicy topologyKey "
            "whenUnsatisfiable",
            labelSelector=_SELECTOR,
        ),
        volumes={
            **_VOLUME_WITHOUT_CLAIM,
            **fields(
                "awsElasticBlockStore gcePersistentDisk iscsi rbd",
                ephemeral=fields(volumeClaimTemplate=fields("metadata")),
                persistentVolumeClaim=fields("readOnly"),
            ),
        },
    ),
)
"""Shared by the Pod templates of all kinds, and by bare Pods."""

_JOB: Final = fields(
    "manualSelector maxFailedIndexes podFailurePolicy selector successPolicy ttlSecondsAfterFinished"
)
_JOB_TEMPLATE: Final = fields(metadata=METADATA, spec=_JOB)
_JOB_SET: Final = fields(
    "coordinator failurePolicy network successPolicy ttlSecondsAfterFinished",
    replicatedJobs=fields("groupName", template=_JOB_TEMPLATE),
)
_REPLICA_SET: Final = "minReadySeconds revisionHistoryLimit selector"

_RUN_POLICY: Final = fields(
    "backoffLimit cleanPodPolicy ttlSecondsAfterFinished",
    schedulingPolicy=fields("queue scheduleTimeoutSeconds"),
)
_REPLICAS: Final[Fields] = {"*": fields("restartPolicy")}

_RUNTIME: Final = fields(
    mlPolicy=fields(
        mpi=fields("mpiImplementation numProcPerNode sshAuthMountPath"),
        torch=fields("envInjection numProcPerNode"),
    ),
    podGroupPolicy=fields(coscheduling=fields("scheduleTimeoutSeconds")),
    template=fields(metadata=METADATA, spec=_JOB_SET),
)

_RAY_CLUSTER: Final = fields(
    "headServiceAnnotations networkPolicy rayVersion",
    authOptions=fields("enableK8sTokenAuth mode secretName"),
    autoscalerOptions=fields(
        "args command env envFrom idleTimeoutSeconds image imagePullPolicy securityContext upscalingMode "
        "version volumeMounts"
    ),
    gcsFaultToleranceOptions=fields(
        "backend externalStorageNamespace redisAddress redisPassword redisUsername"
    ),
    headGroupSpec=fields(
        "enableIngress headService ingressOptions rayStartParams resources serviceType",
        labels=_KEYS,
    ),
    upgradeStrategy=fields("type"),
    workerGroupSpecs=fields(
        "idleTimeoutSeconds priority rayStartParams resources scaleStrategy", labels=_KEYS
    ),
)

_SPARK_POD: Final = (
    "configMaps dnsConfig env envFrom envSecretKeyRefs envVars hostAliases image javaOptions lifecycle "
    "podSecurityContext ports secrets securityContext shareProcessNamespace terminationGracePeriodSeconds "
    "volumeMounts"
)
_NETWORK_TOPOLOGY: Final = fields("highestTierAllowed highestTierName mode")

SPECS: Final[Mapping[str, Fields]] = {
    "Job.batch": _JOB,
    "CronJob.batch": fields("failedJobsHistoryLimit successfulJobsHistoryLimit", jobTemplate=_JOB_TEMPLATE),
    "ReplicaSet.apps": fields("minReadySeconds selector"),
    "Deployment.apps": fields(f"{_REPLICA_SET} progressDeadlineSeconds"),
    "StatefulSet.apps": fields(
        f"{_REPLICA_SET} persistentVolumeClaimRetentionPolicy serviceName updateStrategy",
        volumeClaimTemplates=_CLAIM,
    ),
    "JobSet.jobset.x-k8s.io": _JOB_SET,
    "LeaderWorkerSet.leaderworkerset.x-k8s.io": fields(
        leaderWorkerTemplate=fields(
            "restartPolicy",
            persistentVolumeClaimRetentionPolicy=fields("whenDeleted whenScaled"),
            subGroupPolicy=fields("subGroupPolicyType subGroupSize"),
            volumeClaimTemplates=_CLAIM,
        ),
        networkConfig=fields("subdomainPolicy"),
        rolloutStrategy=fields(
            "type", rollingUpdateConfiguration=fields("maxSurge maxUnavailable partition")
        ),
    ),
    "PyTorchJob.kubeflow.org": fields(
        "nprocPerNode",
        elasticPolicy=fields(
            "maxReplicas maxRestarts metrics nProcPerNode rdzvBackend rdzvConf rdzvHost rdzvId rdzvPort "
            "standalone"
        ),
        pytorchReplicaSpecs=_REPLICAS,
        runPolicy=_RUN_POLICY,
    ),
    "MPIJob.kubeflow.org": fields(
        "cleanPodPolicy mainContainer mpiImplementation runLauncherAsWorker slotsPerWorker sshAuthMountPath",
        mpiReplicaSpecs=_REPLICAS,
        runPolicy=_RUN_POLICY,
    ),
    "TFJob.kubeflow.org": fields(
        "enableDynamicWorker successPolicy", runPolicy=_RUN_POLICY, tfReplicaSpecs=_REPLICAS
    ),
    "XGBoostJob.kubeflow.org": fields(runPolicy=_RUN_POLICY, xgbReplicaSpecs=_REPLICAS),
    "PaddleJob.kubeflow.org": fields(
        elasticPolicy=fields("maxReplicas maxRestarts metrics"),
        paddleReplicaSpecs=_REPLICAS,
        runPolicy=_RUN_POLICY,
    ),
    "JAXJob.kubeflow.org": fields(jaxReplicaSpecs=_REPLICAS, runPolicy=_RUN_POLICY),
    "TrainJob.trainer.kubeflow.org": fields(
        "activeDeadlineSeconds initializer",
        annotations=_KEYS,
        labels=_KEYS,
        runtimePatches=fields(
            "manager time",
            trainingRuntimeSpec=fields(
                template=fields(
                    metadata=METADATA, spec=fields(replicatedJobs=fields(template=fields(metadata=METADATA)))
                )
            ),
        ),
        trainer=fields("args command env numProcPerNode"),
    ),
    "ClusterTrainingRuntime.trainer.kubeflow.org": _RUNTIME,
    "TrainingRuntime.trainer.kubeflow.org": _RUNTIME,
    "RayCluster.ray.io": _RAY_CLUSTER,
    "RayJob.ray.io": fields(
        "backoffLimit deletionStrategy entrypoint entrypointNumCpus jobId metadata preRunningDeadlineSeconds "
        "runtimeEnvYAML shutdownAfterJobFinishes ttlSecondsAfterFinished",
        rayClusterSpec=_RAY_CLUSTER,
        submitterConfig=fields("backoffLimit"),
    ),
    "RayService.ray.io": fields(
        "deploymentUnhealthySecondThreshold excludeHeadPodFromServeSvc rayClusterDeletionDelaySeconds "
        "serveConfigV2 serveService serviceUnhealthySecondThreshold",
        rayClusterConfig=_RAY_CLUSTER,
        upgradeStrategy=fields("clusterUpgradeOptions type"),
    ),
    "SparkApplication.sparkoperator.k8s.io": fields(
        "arguments deps driverIngressOptions driverPodDisruptionBudget failureRetries hadoopConf "
        "hadoopConfigMap image imagePullPolicy imagePullSecrets mainApplicationFile mainClass mode "
        "monitoring proxyUser pythonVersion restartPolicy retryInterval sparkConf sparkConfigMap "
        "sparkUIOptions sparkVersion timeToLiveSeconds",
        batchSchedulerOptions=fields("queue"),
        driver=fields(
            f"{_SPARK_POD} kubernetesMaster podName serviceAnnotations serviceLabels",
            affinity=_AFFINITY,
            annotations=_KEYS,
            labels=_KEYS,
        ),
        dynamicAllocation=fields("maxExecutors shuffleTrackingEnabled shuffleTrackingTimeout"),
        executor=fields(
            f"{_SPARK_POD} deleteOnTermination", affinity=_AFFINITY, annotations=_KEYS, labels=_KEYS
        ),
        volumes=_VOLUME_WITHOUT_CLAIM,
    ),
    "Job.batch.volcano.sh": fields(
        "minSuccess policies queue runningEstimate ttlSecondsAfterFinished",
        networkTopology=_NETWORK_TOPOLOGY,
        plugins=fields("env hcclrank mpi pytorch ray ssh svc tensorflow"),
        tasks=fields("maxRetry policies", dependsOn=fields("iteration")),
    ),
    "AppWrapper.workload.codeflare.dev": fields(
        components=fields("annotations template", podSets=fields("path replicas"))
    ),
}
"""The fields below `spec`, by kind. The `template` of an AppWrapper's component follows its own kind."""

DEFAULTS: Final[Mapping[str, Mapping[str, str]]] = {
    # The webhook of LeaderWorkerSet adds them after 0.10. With `Hash`, a Deployment creates gated leaders.
    "LeaderWorkerSet.leaderworkerset.x-k8s.io": {
        "groupIdentity": "Ordinal",
        "groupReplacementPolicy": "PostTermination",
        "podTerminationPolicy": "Sequential",
    },
}
"""The fields of `spec` that are harmless only with this value, by kind."""

_KAI_GROUP: Final = fields(
    "minMember minSubGroup",
    topologyConstraint=fields("preferredTopologyLevel requiredTopologyLevel topology"),
)
POD_GROUP_SPECS: Final[Mapping[str, Fields]] = {
    "PodGroup.scheduling.run.ai": {
        **_KAI_GROUP,
        **fields(
            "backoffLimit completions markUnschedulable parallelism preemptibility priorityClassName queue "
            "schedulingBackoff",
            subGroups={**_KAI_GROUP, **fields("name parent")},
        ),
    },
    "PodGroup.scheduling.volcano.sh": fields(
        "minMember minResources minTaskMember priorityClassName queue subGroupPolicy",
        networkTopology=_NETWORK_TOPOLOGY,
    ),
    "PodGroup.scheduling.x-k8s.io": fields("minMember minResources scheduleTimeoutSeconds"),
}
"""The fields below `spec` of other schedulers' PodGroups that are read or harmless."""
