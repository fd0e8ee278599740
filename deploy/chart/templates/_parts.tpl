{{/* The labels of a component, such as "server". */}}
{{- define "ganger.selector" -}}
{app.kubernetes.io/name: ganger, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* The labels of a Pod. Takes the root and the component. */}}
{{- define "ganger.podLabels" -}}
{{ merge (include "ganger.selector" (index . 1) | fromYaml) ((index . 0).Values.podLabels | default dict) | toJson }}
{{- end }}

{{/* The metadata of an object in the namespace. Takes the root, the name, and optionally annotations. */}}
{{- define "ganger.metadata" -}}
{name: {{ index . 1 }}, namespace: {{ (index . 0).Release.Namespace | quote }}, labels: {app.kubernetes.io/name: ganger}
{{- range slice . 2 | compact }}, annotations: {{ toJson . }}{{ end -}} }
{{- end }}

{{/* A file that the chart shares with others. Takes the root and its name. */}}
{{- define "ganger.file" -}}
{{- $text := (index . 0).Files.Get (printf "files/%s" (index . 1)) }}
{{- if not (contains "\n" $text) }}
{{- fail (printf "files/%s is not there: use the chart in a clone with symbolic links, or package it there" (index . 1)) }}
{{- end }}
{{- $text }}
{{- end }}

{{/* The file for --config. Empty if --policy says it all. */}}
{{- define "ganger.config" -}}
{{- $settings := omit .Values.policy "name" }}
{{- if and $settings (eq .Values.mode "scheduler") -}}
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
ganger: {{- set $settings "policy" .Values.policy.name | toYaml | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the spec of each Pod has. */}}
{{- define "ganger.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "affinity" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Keeps the replicas of a component on different nodes. */}}
{{- define "ganger.spread" -}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{ include "ganger.selector" . }}
{{- end }}

{{/* The items of a list of the values, to follow those of the chart. */}}
{{- define "ganger.more" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* What each container has. It ends with `env`, so more variables can follow. */}}
{{- define "ganger.container" -}}
{{- $image := .Values.image }}
{{- $tag := $image.tag | default (ternary .Chart.AppVersion "" (empty $image.digest)) -}}
image: {{ list (list $image.repository $tag | compact | join ":") $image.digest | compact | join "@" | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- with .Values.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
env:
  - name: GANGER_STORE
    valueFrom:
      secretKeyRef: {name: {{ .Values.store.existingSecret | default "ganger-store" | quote }}, key: url}
  {{- with .Values.clusterName }}
  - {name: GANGER_CLUSTER, value: {{ quote . }}}
  {{- end }}
{{- end }}

{{/* Takes the fields of httpGet beside the path. A start may take an hour, to read a long log. */}}
{{- define "ganger.probes" -}}
startupProbe:
  httpGet: {path: /livez, {{ . }}}
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 720
livenessProbe:
  httpGet: {path: /livez, {{ . }}}
  timeoutSeconds: 10
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, {{ . }}}
  timeoutSeconds: 5
{{- end }}

{{/* The PodDisruptionBudget of a component. Takes the root and the component. */}}
{{- define "ganger.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{ include "ganger.metadata" (list (index . 0) (printf "ganger-%s" (index . 1))) }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ include "ganger.selector" (index . 1) }}
{{- end }}
