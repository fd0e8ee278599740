# A situation is a list of steps. A step does these things, in this order:
#
#   job      creates a Job with one container that sleeps. `container`, `pod` and `spec` replace fields of it.
#            `gang: N` makes it a gang of `ganger schedule`, of which two Pods fill the node.
#   kubectl  runs this command.
#   node     runs this in the shell of the guest. The situation then has the node to itself.
#   until    waits until each expression matches the lines of `seen` in cluster.py. ganger has no part in this.
#   never    fails if this matches while the step waits.
#   says     asks `why` about the last Job, live and from the log. Each expression must match, and the exit
#            code must be `exit` (default: 1). `live_says` has more expressions, for the live answer alone.
#
# `guest: true` needs the registries, the files or the network of the guest. $JOB is the name of the first Job.

running:
  - {job: {}, until: [Pod bound Running], says: [has started], exit: 0}
running-with-network-and-token:
  - job: {pod: {hostNetwork: false, automountServiceAccountToken: true}}
    until: [Pod bound Running]
    says: [has started]
    exit: 0
finished:
  - {job: {container: {command: ["true"]}}, until: ['Job .*"Complete"'], says: [succeeded|has started], exit: 0}
crashed-once:
  - job:
      pod: {restartPolicy: OnFailure, volumes: [{name: state, emptyDir: {}}]}
      spec: &retries {backoffLimit: 20}
      container:
        command: [sh, -c, "mkdir /state/ran && exit 3; sleep 3600"]
        volumeMounts: [{name: state, mountPath: /state}]
        readinessProbe: {exec: {command: ["true"]}, initialDelaySeconds: 30, timeoutSeconds: 30}
    until: ['"ready":true.*"restartCount":1']
    says: [has started]
    exit: 0
sidecar-runs:
  - job: {pod: {initContainers: [{name: proxy, image: $IMAGE, restartPolicy: Always, command: &sleep [sleep, "3600"]}]}}
    until: [Pod bound Running]
    says: [has started]
    exit: 0

image-invalid:
  - {job: {container: {image: "Trainer:{tag}"}}, until: [InvalidImageName], says: [not valid|invalid]}
pull-never:
  - {job: {container: {image: "trainer:v9", imagePullPolicy: Never}}, until: [Pod .*ErrImageNeverPull], says: [Never]}
pull-not-found:
  - guest: true
    job: {container: {image: "127.0.0.1:5000/trainer:v9"}}
    until: [ImagePullBackOff]
    says: ["trainer:v9", does not have]
pull-unauthorized:
  - guest: true
    job: {container: {image: "127.0.0.1:5001/trainer:v9"}, pod: {imagePullSecrets: [{name: regcred}]}}
    until: [ImagePullBackOff, Event FailedToRetrieveImagePullSecret]
    says: [regcred]
pull-refused:
  - {guest: true, job: {container: {image: "127.0.0.1:5003/trainer:v9"}}, until: [ImagePullBackOff], says: [cannot reach]}
pull-hangs:
  - guest: true
    job: {container: {image: "127.0.0.1:5002/trainer:v9"}}
    until: [Event Pulling, ContainerCreating]
    says: [is still pulling an image]

configmap-of-variables:
  - job: {container: {envFrom: [{configMapRef: {name: hparams}}]}}
    until: [CreateContainerConfigError]
    says: [ConfigMap \S*hparams]
secret-of-a-variable:
  - job: {container: {env: [{name: TOKEN, valueFrom: {secretKeyRef: {name: hub-token, key: token}}}]}}
    until: [CreateContainerConfigError]
    says: [Secret \S*hub-token]
key-of-a-variable:
  - kubectl: create configmap $JOB
  - job: {container: {env: [{name: EPOCHS, valueFrom: {configMapKeyRef: {name: $JOB, key: epochs}}}]}}
    until: [find key epochs]
    says: [key epochs]
configmap-volume-comes-late:
  - job: {pod: {volumes: [{name: data, configMap: {name: late}}]}, container: &mounts {volumeMounts: [{name: data, mountPath: /data}]}}
    until: [Event FailedMount]
    says: [ConfigMap \S*late]
  - {kubectl: create configmap late, until: [Pod bound Running], says: [has started], exit: 0}
secret-volume-and-deadline:
  - job: {pod: {volumes: [{name: data, secret: {secretName: s3-creds}}]}, container: *mounts}
    until: [Event FailedMount]
    says: [Secret \S*s3-creds]
  - kubectl: patch job $JOB --patch '{"spec":{"activeDeadlineSeconds":1}}'
    until: ['Job .*"type":"Failed"']
    says: [deadline, s3-creds]
host-path-type:
  - guest: true
    job: {pod: {volumes: [{name: data, hostPath: {path: /etc/hosts, type: Directory}}]}, container: *mounts}
    until: [Event FailedMount]
    says: [not a directory, hostPath]
non-root:
  - job: {container: {securityContext: {runAsNonRoot: true}}}
    until: [CreateContainerConfigError]
    says: [runAsUser]

sysctl:
  - job: {pod: {hostNetwork: false, securityContext: {sysctls: [{name: net.core.somaxconn, value: "1024"}]}}}
    until: &failed ['Job .*"type":"Failed"']
    says: [somaxconn, allowedUnsafeSysctls|allowed-unsafe-sysctls]
out-of-cpu:
  - {job: {pod: {nodeName: $NODE}, container: {resources: {requests: {cpu: 4000}}}}, until: *failed, says: [cpu, nodeName]}
evicted:
  - job:
      pod: {volumes: [{name: data, emptyDir: {}}]}
      container:
        <<: *mounts
        command: [sh, -c, "dd if=/dev/zero of=/data/file bs=1M count=4; sleep 3600"]
        resources: {limits: {ephemeral-storage: 1Mi}}
    until: *failed
    says: [evicted, ephemeral]

bad-command:
  - {job: {container: {command: [torchrun]}}, until: *failed, says: [is not in its image, executable file]}
bad-command-restarted:
  - job: {container: {command: [torchrun]}, pod: &restarts {restartPolicy: OnFailure}, spec: *retries}
    until: [RunContainerError|CrashLoopBackOff]
    says: [is not in its image, executable file]
crash:
  - {job: {container: &crashes {command: [sh, -c, exit 3]}}, until: *failed, says: [exited with code 3]}
crash-replaced:
  - {job: {container: *crashes, spec: *retries}, until: ['Job .*"failed":2'], says: [exited with code 3]}
crash-loop:
  - {job: {container: *crashes, pod: *restarts, spec: *retries}, until: [CrashLoopBackOff], says: [exited with code 3]}
crash-after-a-while:
  - job: {container: {command: [sh, -c, sleep 20; exit 3]}, pod: *restarts, spec: *retries}
    until: ['"restartCount":[1-9].*"state":\{"running"']
    says: [exited with code 3]
out-of-memory:
  - job: {container: {command: [dd, if=/dev/zero, of=/dev/null, bs=200M], resources: {limits: {memory: 32Mi}}}}
    until: *failed
    says: [out of memory]
init-fails:
  - job: {pod: {initContainers: [{name: prepare, image: $IMAGE, command: [sh, -c, exit 2]}]}}
    until: *failed
    says: [init container prepare, exited with code 2]
init-hangs:
  - job: {pod: {initContainers: [{name: prepare, image: $IMAGE, command: *sleep}]}}
    until: ['"running"']
    says: [init container prepare is still running]
sidecar-probe-fails:
  - job:
      pod:
        initContainers:
          - {name: proxy, image: $IMAGE, restartPolicy: Always, command: *sleep,
             startupProbe: {tcpSocket: {port: 15021}, failureThreshold: 999}}
    until: [Event Unhealthy, '"running"']
    says: [proxy has not passed its startup probe]
sidecar-crashes:
  - job: {pod: {initContainers: [{name: proxy, image: $IMAGE, restartPolicy: Always, command: [sh, -c, sleep 15; exit 4]}]}, spec: *retries}
    until: ['Pod bound Running.*"exitCode":4']
    says: [proxy, exited with code 4]
hook-fails:
  - job: {container: {lifecycle: {postStart: {exec: {command: ["false"]}}}}}
    until: *failed
    says: [postStart hook failed]
hook-hangs:
  - job: {container: {lifecycle: {postStart: {exec: {command: [sleep, "120"]}}}}}
    until: [Event Started, ContainerCreating]
    says: [postStart hook]
    live_says: [postStart hook of container worker has not finished]

gang-runs:
  - {job: {gang: 2}, until: &both_run ['(Pod bound Running.*\n){2}'], says: [has started], exit: 0}
gang-does-not-fit:
  - job: {gang: 3}
    until: ['(Pod unbound Pending.*Unschedulable.*\n){3}']
    never: Pod bound
    says: [ephemeral-storage]
  - {job: {name: fits, gang: 2}, until: *both_run, never: '(Pod bound.*\n){3}', says: [has started], exit: 0}
gang-is-rejected:
  - job: {gang: 2, pod: {hostNetwork: false, securityContext: {sysctls: [{name: net.core.somaxconn, value: "1024"}]}}}
    until: *failed
    says: [somaxconn]
gang-preempts:
  - job: {gang: 2, pod: {priorityClassName: $LOW, terminationGracePeriodSeconds: 45}}
    until: *both_run
  - job: {name: urgent, gang: 2}
    until: ['(Pod terminating Running.*\n){2}', '(Pod unbound .*nominatedNodeName.*\n){2}']
    never: &overbooked '(Pod (bound|terminating) (Pending|Running).*\n(.*\n)*){3}|OutOf'
    says: [that it preempted are still terminating]
  - {until: *both_run, never: *overbooked, says: [has started], exit: 0}

network-plugin-fails:
  - node: chmod -x /usr/lib/cni/host-local
    job: {pod: {hostNetwork: false}}
    until: [Event FailedCreatePodSandBox]
    says: [cannot set up the Pod network]
  - {node: chmod +x /usr/lib/cni/host-local, until: [Pod bound Running], says: [has started], exit: 0}
network-plugin-missing:
  - {node: rm /etc/cni/net.d/pods.conflist, until: [Node .*NetworkPluginNotReady, Node .*not-ready]}
  - {job: {}, until: [Unschedulable], says: [not.ready, CNI]}
  - job: {name: bound, pod: {hostNetwork: false, nodeName: $NODE}}
    until: [Event NetworkNotReady]
    says: [CNI]
  - node: cat /etc/cni/saved >/etc/cni/net.d/pods.conflist
    until: *both_run
    says: [has started]
    exit: 0
kubelet-stops:
  - node: kill -STOP $KUBELET
  - {job: {}, until: [Pod bound Pending], says: [the kubelet has not reported a Pod status yet]}
  - {until: [Node .*NodeStatusUnknown], says: [not ready, $NODE]}
  - {node: kill -CONT $KUBELET, until: [Pod bound Running, Node .*KubeletReady], says: [has started], exit: 0}
