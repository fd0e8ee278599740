# A recorder and two servers, on PostgreSQL. docs/operate.md says how to install them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - base # a folder of its own, since kustomize does not let sqlite/ refer to its parent
