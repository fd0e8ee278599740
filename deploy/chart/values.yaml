# scheduler: binds the Pods with `schedulerName: ganger`, and records. recorder: only records, and changes nothing.
mode: scheduler

# The name of this cluster in the store, in alerts and on the page; "" means `default`. Another name begins a new log.
# Clusters that share a Prometheus or a store need different names.
clusterName: ""

# Refuse to install or upgrade while a Secret is missing. With false, the Pods wait for their Secrets.
checkSecrets: true

# The right to read one ConfigMap, cluster-autoscaler-status. With false, ganger does not know the autoscaler's node groups.
readAutoscalerStatus: true
# The namespace of that ConfigMap; "" means kube-system. The autoscaler's own chart uses the namespace of its release.
autoscalerNamespace: ""

image:
  repository: ganger # build it with deploy/Containerfile, and name your registry here
  tag: "" # default: the version of the chart, or no tag with a digest
  digest: "" # such as sha256:…; it decides which image runs, whatever the tag
  pullSecrets: [] # names

# The PostgreSQL database. Give existingSecret or url. With neither, you make the Secret ganger-store.
store:
  existingSecret: "" # the name of a Secret with the key `url`
  url: "" # the chart makes the Secret ganger-store of it; restart the Pods after a change
  capacity: "" # the space that ganger's tables may take, such as 100Gi; ganger warns and alerts at 80% of it

# Required. An age such as 90d deletes older events, and "" keeps all. A report on last month needs at least 62d.
retain: null

# Your own kinds of job, as a list of JobKind documents (docs/own-kinds.md). The role gets the right to watch them.
# With null, those that the log declares stay; with [], they go.
kinds: null

# How the scheduler decides. docs/reference/gpu-policy.md has the rules. A recorder uses only gpuResources.
policy:
  name: gpu # or kube-scheduler
  # order: fair
  # gpuResources: []
  # holdAfter: 12h
  # holdFactor: 4
  # holdForLostMember: 2m
  # releaseShortGangAfter: auto
  # stuckAfter: 2m
  # siblings: lean # greedy under kube-scheduler

scheduler:
  replicas: 2 # one leads
  extraArgs: [] # such as --preempt-others or --single-zone-node-groups
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}

recorder:
  extraArgs: [] # such as --metrics-namespaces
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}

# The web page and the HTTP API.
server:
  enabled: true
  replicas: 2
  tlsSecret: ganger-tls # you make it, with a certificate for ganger.NAMESPACE.svc
  # A token must be for one of these. With [], it must be one for the cluster itself, which the servers could then misuse.
  tokenAudiences: [ganger]
  extraArgs: [] # such as --allowed-host=ganger.example.com
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}

# For all Pods.
nodeSelector: {}
affinity: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# For all containers, including init containers, in the form of a Pod's spec.
# docs/operate.md shows how they give ganger the CA of a database.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  annotations: {} # for all ServiceAccounts, such as a role of your cloud
service:
  annotations: {} # for the Service of the servers

# These two need the Prometheus Operator. `labels` are those by which your Prometheus selects them.
podMonitor:
  enabled: false
  labels: {}
alerts:
  enabled: false
  labels: {}
  serverURL: https://ganger.example.com # alerts link to its pages
