apiVersion: ml.acme.io/v1
kind: RLRun
metadata: {name: ppo}
spec:
  learner:
    template:
      spec:
        containers: [{name: main, image: acme/ppo:1, resources: {limits: {nvidia.com/gpu: 2}}}]
  pools:
    - name: rollout
      size: 30
      template:
        spec:
          containers: [{name: main, image: acme/ppo:1, resources: {limits: {nvidia.com/gpu: 1}}}]
