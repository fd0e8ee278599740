apiVersion: v1
kind: Namespace
metadata:
  name: ganger
  labels:
    pod-security.kubernetes.io/enforce: restricted
