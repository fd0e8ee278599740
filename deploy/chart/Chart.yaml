# docs/operate.md says how to install this chart. files/ has links to what it shares with kustomize and Prometheus.
apiVersion: v2
name: ganger
description: Schedules gangs of Pods, and tells why one did not start
version: 0.10.0
appVersion: 0.10.0
