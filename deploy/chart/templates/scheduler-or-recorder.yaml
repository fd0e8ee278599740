{{- $mode := .Values.mode }}
{{- $own := get .Values $mode }}
{{- $schedules := eq $mode "scheduler" }}
{{- $config := include "ganger.config" . }}
{{- $kinds := "" }}
{{- if kindIs "slice" .Values.kinds }}
{{- $kinds = dict "apiVersion" "v1" "kind" "List" "items" .Values.kinds | toYaml }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{ include "ganger.metadata" (list . (printf "ganger-%s" $mode)) }}
spec:
  # A log has one recorder, or schedulers of which one leads. The old Pods stop before a new one upgrades the schema.
  replicas: {{ ternary .Values.scheduler.replicas 1 $schedules }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "ganger.selector" $mode }}
  template:
    metadata:
      labels: {{ include "ganger.podLabels" (list . $mode) }}
      annotations:
        kubectl.kubernetes.io/default-container: {{ $mode }}
        {{- if $config }}
        checksum/config: {{ sha256sum $config | quote }} # the file is read at the start
        {{- end }}
        {{- if $kinds }}
        checksum/kinds: {{ sha256sum $kinds | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: ganger-{{ $mode }}
      {{- include "ganger.pod" . | nindent 6 }}
      {{- if $schedules }}
      {{- include "ganger.spread" $mode | nindent 6 }}
      {{- end }}
      initContainers:
        - name: upgrade
          args: [db, upgrade, --schema-only]
          {{- include "ganger.container" . | nindent 10 }}
            {{- include "ganger.more" .Values.extraEnv | indent 12 }}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- include "ganger.more" .Values.extraVolumeMounts | indent 12 }}
      containers:
        - name: {{ $mode }}
          args:
            - {{ ternary "schedule" "record" $schedules }}
            {{- if $config }}
            - --config=/etc/ganger/config/scheduler.yaml
            {{- else if $schedules }}
            - --policy={{ .Values.policy.name }}
            {{- else }}
            {{- range .Values.policy.gpuResources }}
            - {{ printf "--gpu-resource=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- if $kinds }}
            - --kinds=/etc/ganger/kinds/kinds.yaml
            {{- end }}
            {{- with .Values.store.capacity }}
            - --store-capacity={{ . }}
            {{- end }}
            {{- if kindIs "invalid" .Values.retain }}
            {{- fail "retain: Required value: give an age such as 90d to delete older events, or \"\" to keep all" }}
            {{- end }}
            {{- with .Values.retain }}
            - --retain={{ . }}
            {{- end }}
            - --metrics-host=0.0.0.0
            - --metrics-port=8471
            {{- range $own.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "ganger.container" . | nindent 10 }}
            {{- with .Values.autoscalerNamespace }}
            - {name: GANGER_AUTOSCALER_NAMESPACE, value: {{ quote . }}}
            {{- end }}
            {{- include "ganger.more" .Values.extraEnv | indent 12 }}
          ports:
            - {name: metrics, containerPort: 8471}
          {{- include "ganger.probes" "port: metrics" | nindent 10 }}
          resources: {{ toJson $own.resources }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $config }}
            - {name: config, mountPath: /etc/ganger/config, readOnly: true}
            {{- end }}
            {{- if $kinds }}
            - {name: kinds, mountPath: /etc/ganger/kinds, readOnly: true}
            {{- end }}
            {{- include "ganger.more" .Values.extraVolumeMounts | indent 12 }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $config }}
        - {name: config, configMap: {name: ganger-scheduler}}
        {{- end }}
        {{- if $kinds }}
        - {name: kinds, configMap: {name: ganger-kinds}}
        {{- end }}
        {{- include "ganger.more" .Values.extraVolumes | indent 8 }}
{{- if $schedules }}
---
{{ include "ganger.budget" (list . $mode) }}
{{- end }}
{{- if $config }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{ include "ganger.metadata" (list . "ganger-scheduler") }}
data:
  scheduler.yaml: | {{- $config | nindent 4 }}
{{- end }}
{{- if $kinds }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{ include "ganger.metadata" (list . "ganger-kinds") }}
data:
  kinds.yaml: | {{- $kinds | nindent 4 }}
{{- end }}
