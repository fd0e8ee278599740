# Configurations that are refused, each with every fault that it is told. `configuration` stands behind
# apiVersion and kind.

- name: unknown field
  configuration:
    colour: red
  faults:
    - 'colour: Forbidden: unknown field'

- name: sampling
  configuration:
    percentageOfNodesToScore: 50
  faults:
    - 'percentageOfNodesToScore: Invalid value: 50: must be 0 or 100: ganger looks at all nodes'

- name: sampling by a profile
  configuration:
    profiles:
      - percentageOfNodesToScore: 5
        percentageOfPlacementsToScore: 7
  faults:
    - 'profiles[0].percentageOfNodesToScore: Invalid value: 5: must be 0 or 100: ganger looks at all nodes'
    - 'profiles[0].percentageOfPlacementsToScore: Invalid value: 7: must be 0 or 100: ganger looks at
      all placements'

- name: extenders
  configuration:
    extenders:
      - urlPrefix: http://x
  faults:
    - 'extenders: Forbidden: ganger calls no extenders'

- name: parallelism
  configuration:
    parallelism: 0
  faults:
    - 'parallelism: Invalid value: 0: should be an integer value greater than zero'

- name: backoff
  configuration:
    podInitialBackoffSeconds: 0
    podMaxBackoffSeconds: -1
  faults:
    - 'podInitialBackoffSeconds: Invalid value: 0: must be greater than 0'
    - 'podMaxBackoffSeconds: Invalid value: -1: must be greater than or equal to podInitialBackoffSeconds'

- name: backoff beyond 64 bits of microseconds
  configuration:
    podMaxBackoffSeconds: 9223372036854775807
  faults:
    - 'podMaxBackoffSeconds: Invalid value: 9223372036854775807: must be at most 2147483647'

- name: ganger's own
  configuration:
    ganger:
      retry: never
      siblings: fair
  faults:
    - 'ganger.retry: Unsupported value: "never": supported values: "onChange", "byClock"'
    - 'ganger.siblings: Unsupported value: "fair": supported values: "greedy", "lean"'

- name: unknown policy and order
  configuration:
    ganger: {policy: fifo, order: largest}
  faults:
    - 'ganger.policy: Unsupported value: "fifo": supported values: "gpu", "kube-scheduler"'
    - 'ganger.order: Unsupported value: "largest": supported values: "fair", "smallest", "oldest"'

- name: unknown setting of a policy
  configuration:
    ganger: {policy: gpu, holdFor: 1h}
  faults:
    - 'ganger.holdFor: Forbidden: unknown field'

- name: durations of the policy gpu
  configuration:
    ganger: {policy: gpu, holdAfter: -1h, holdForLostMember: 2d, releaseShortGangAfter: ''}
  faults:
    - 'ganger.holdAfter: Invalid value: "-1h": must not be negative'
    - 'ganger.holdForLostMember: Invalid value: "2d": must be a duration such as 90s or 12h, or never'
    - 'ganger.releaseShortGangAfter: Invalid value: "": must be a duration such as 90s or 12h, or auto or never'

- name: a negative factor, and names that cannot be those of GPUs
  configuration:
    ganger: {policy: gpu, holdFactor: -0.5, gpuResources: [nvidia.com/h100, big.example.com, nvidia.com/a b, cpu]}
  faults:
    - 'ganger.holdFactor: Invalid value: -0.5: must be a number from 0 to 1000000, such as 4 or 1.5'
    - 'ganger.gpuResources[2]: Invalid value: "nvidia.com/a b": must name an extended resource, such as nvidia.com/h100, or a DeviceClass'
    - 'ganger.gpuResources[3]: Invalid value: "cpu": must name an extended resource, such as nvidia.com/h100, or a DeviceClass'

- name: a factor that is no number
  configuration:
    ganger: {policy: gpu, holdFactor: true}
  faults:
    - 'ganger.holdFactor: Invalid value: true: must be a number from 0 to 1000000, such as 4 or 1.5'

- name: a duration without a unit
  configuration:
    ganger: {policy: gpu, holdAfter: 60}
  faults:
    - 'ganger.holdAfter: Invalid value: 60: must be a string'

- name: what the policy gpu cannot do
  configuration:
    ganger: {policy: gpu, retry: byClock}
    profiles:
      - plugins: {score: {enabled: [{name: ImageLocality, weight: 10001}]}}
  faults:
    - 'ganger.retry: Invalid value: "byClock": must be onChange under the policy gpu'
    - 'profiles[0].plugins: Invalid value: 10001: a weight must be at most 10000 under the policy gpu'

- name: names of schedulers
  configuration:
    profiles:
      - {}
      - schedulerName: a
      - schedulerName: a
  faults:
    - 'profiles[0].schedulerName: Required value'
    - 'profiles[2].schedulerName: Duplicate value: "a"'

- name: plugins of others
  configuration:
    profiles:
      - plugins:
          multiPoint:
            enabled:
              - name: Coscheduling
          score:
            disabled:
              - name: Other
  faults:
    - 'profiles[0].plugins.score.disabled[0].name: Invalid value: "Other": is no plugin of kube-scheduler
      1.37''s default profile, and no installed package has it'
    - 'profiles[0].plugins.multiPoint.enabled[0].name: Invalid value: "Coscheduling": is no plugin of
      kube-scheduler 1.37''s default profile, and no installed package has it'

- name: not at this point
  configuration:
    profiles:
      - plugins:
          filter:
            enabled:
              - name: ImageLocality
              - name: NodePorts
              - name: NodePorts
  faults:
    - 'profiles[0].plugins.filter.enabled[0].name: Invalid value: "ImageLocality": does not extend filter'
    - 'profiles[0].plugins.filter.enabled[2].name: Duplicate value: "NodePorts"'

- name: weight
  configuration:
    profiles:
      - plugins:
          score:
            enabled:
              - name: NodeAffinity
                weight: -1
  faults:
    - 'profiles[0].plugins.score.enabled[0].weight: Invalid value: -1: must be at least 1'

- name: weight of placements
  configuration:
    profiles:
      - plugins:
          placementScore:
            enabled:
              - name: PodGroupPodsCount
                weight: 2
  faults:
    - 'profiles[0].plugins.placementScore.enabled[0].weight: Invalid value: 2: must be 1: ganger does not
      support other weights of PodGroupPodsCount'

- name: another weight for placements than for nodes
  configuration:
    profiles:
      - plugins:
          placementScore:
            enabled:
              - name: NodeResourcesFit
                weight: 3
  faults:
    - 'profiles[0].plugins.placementScore.enabled[0].weight: Invalid value: 3: ganger does not support different
      weights of NodeResourcesFit for placements and for nodes (1): set one weight at multiPoint'

- name: preemption
  configuration:
    profiles:
      - plugins:
          postFilter:
            disabled:
              - name: '*'
  faults:
    - 'profiles[0].plugins.postFilter.disabled: Forbidden: DefaultPreemption cannot be disabled: ganger
      always runs it'

- name: what prepares a score
  configuration:
    profiles:
      - plugins:
          preScore:
            disabled:
              - name: TaintToleration
  faults:
    - 'profiles[0].plugins.preScore.disabled: Forbidden: TaintToleration cannot be disabled here alone:
      disable it at score, too'

- name: arguments of others
  configuration:
    profiles:
      - pluginConfig:
          - name: Mine
            args:
              a: 1
          - name: NodePorts
            args:
              a: 1
          - name: NodePorts
  faults:
    - 'profiles[0].pluginConfig[0].name: Invalid value: "Mine": is no plugin of kube-scheduler 1.37''s
      default profile, and no installed package has it'
    - 'profiles[0].pluginConfig[1].args: Forbidden: NodePorts takes no arguments'
    - 'profiles[0].pluginConfig[2].name: Duplicate value: "NodePorts"'

- name: fit
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeResourcesFit
            args:
              kind: Mine
              colour: red
              ignoredResources:
                - a
              ignoredResourceGroups:
                - b
  faults:
    - 'profiles[0].pluginConfig[0].args.colour: Forbidden: unknown field'
    - 'profiles[0].pluginConfig[0].args.kind: Invalid value: "Mine": must be NodeResourcesFitArgs'
    - 'profiles[0].pluginConfig[0].args.ignoredResources: Forbidden: ganger does not support it'
    - 'profiles[0].pluginConfig[0].args.ignoredResourceGroups: Forbidden: ganger does not support it'

- name: strategy
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeResourcesFit
            args:
              scoringStrategy:
                type: Best
                resources:
                  - name: cpu
                    weight: 101
                  - weight: 1
                requestedToCapacityRatio: {}
  faults:
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.type: Unsupported value: "Best": supported values:
      "LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.resources[0].weight: Invalid value: 101: resource
      weight of cpu not in valid range (0, 100]'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.resources[1].name: Required value'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio: Forbidden: must be nil
      when type is not RequestedToCapacityRatio'

- name: shape
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeResourcesFit
            args:
              scoringStrategy:
                type: RequestedToCapacityRatio
                requestedToCapacityRatio:
                  shape:
                    - utilization: 50
                      score: 11
                    - utilization: 50
                    - utilization: 101
                      score: -1
  faults:
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio.shape[0].score: Invalid
      value: 11: not in valid range [0, 10]'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio.shape[1].utilization:
      Invalid value: 50: values must be sorted in increasing order'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio.shape[2].utilization:
      Invalid value: 101: not in valid range [0, 100]'
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio.shape[2].score: Invalid
      value: -1: not in valid range [0, 10]'

- name: no shape
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeResourcesFit
            args:
              scoringStrategy:
                type: RequestedToCapacityRatio
  faults:
    - 'profiles[0].pluginConfig[0].args.scoringStrategy.requestedToCapacityRatio: Required value: must
      be specified when type is RequestedToCapacityRatio'

- name: affinity
  configuration:
    profiles:
      - pluginConfig:
          - name: InterPodAffinity
            args:
              hardPodAffinityWeight: 101
              ignorePreferredTermsOfExistingPods: true
  faults:
    - 'profiles[0].pluginConfig[0].args.hardPodAffinityWeight: Invalid value: 101: not in valid range
      [0, 100]'
    - 'profiles[0].pluginConfig[0].args.ignorePreferredTermsOfExistingPods: Forbidden: ganger does not
      support it'

- name: default constraints
  configuration:
    profiles:
      - pluginConfig:
          - name: PodTopologySpread
            args:
              defaultConstraints:
                - topologyKey: a
                  whenUnsatisfiable: Never
                  labelSelector: {}
                - maxSkew: 1
                  minDomains: 2
  faults:
    - 'profiles[0].pluginConfig[0].args.defaultingType: Invalid value: "System": must be List when .defaultConstraints
      are not empty'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[0].maxSkew: Invalid value: 0: not in valid
      range (0, inf)'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[0].whenUnsatisfiable: Unsupported value: "Never":
      supported values: "DoNotSchedule", "ScheduleAnyway"'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[0].labelSelector: Forbidden: constraint must
      not define a selector, as they deduced for each pod'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[1].topologyKey: Required value: can not be
      empty'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[1].whenUnsatisfiable: Required value: can not
      be empty'
    - 'profiles[0].pluginConfig[0].args.defaultConstraints[1].minDomains: Forbidden: ganger does not support
      it'

- name: added affinity
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeAffinity
            args:
              addedAffinity:
                required: {}
  faults:
    - 'profiles[0].pluginConfig[0].args.addedAffinity: Forbidden: ganger does not support it'

- name: balance
  configuration:
    profiles:
      - pluginConfig:
          - name: NodeResourcesBalancedAllocation
            args:
              resources:
                - name: cpu
                  weight: 2
  faults:
    - 'profiles[0].pluginConfig[0].args.resources: Invalid value: ["cpu"]: must be cpu and memory: ganger
      balances no others'
    - 'profiles[0].pluginConfig[0].args.resources[0].weight: Invalid value: 2: must be 1'

- name: types
  configuration:
    parallelism: many
    profiles:
      - plugins:
          score:
            enabled:
              - name: 5
                weight: 1.5
    ganger: []
  faults:
    - 'parallelism: Invalid value: "many": must be a whole number'
    - 'profiles[0].plugins.score.enabled[0].name: Invalid value: 5: must be a string'
    - 'profiles[0].plugins.score.enabled[0].weight: Invalid value: 1.5: must be a whole number'
    - 'ganger: Invalid value: []: must be an object'

- name: types of arguments
  configuration:
    profiles:
      - pluginConfig:
          - name: InterPodAffinity
            args:
              hardPodAffinityWeight: x
  faults:
    - 'profiles[0].pluginConfig[0].args.hardPodAffinityWeight: Invalid value: "x": must be a whole number'
