{{- /* The roles and accounts of kustomize, in this namespace. A scheduler needs only the role of the recorder. */}}
{{- $files := list "recorder-role.yaml" }}
{{- if eq .Values.mode "scheduler" }}{{ $files = append $files "scheduler-role.yaml" }}{{ end }}
{{- if .Values.server.enabled }}{{ $files = append $files "reader-roles.yaml" }}{{ end }}
{{- range $file := $files }}
{{- range include "ganger.file" (list $ $file) | splitList "\n---" }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "labels" (dict "app.kubernetes.io/name" "ganger") }}
{{- if and (eq $object.kind "ServiceAccount") ($.Values.serviceAccount).annotations }}
{{- $_ := set $object.metadata "annotations" $.Values.serviceAccount.annotations }}
{{- end }}
{{- if and (eq $object.kind "ClusterRole") (eq $file "recorder-role.yaml") }}
{{- range $object.rules }}
{{- if and (has "configmaps" .resources) (not $.Values.readAutoscalerStatus) }}
{{- $_ := set $object "rules" (without $object.rules .) }}
{{- end }}
{{- end }}
{{- range $.Values.kinds }}
{{- $crd := splitn "." 2 .metadata.name }}
{{- $rule := dict "apiGroups" (list $crd._1) "resources" (list $crd._0) "verbs" (list "list" "watch") }}
{{- $_ := set $object "rules" (append $object.rules $rule) }}
{{- end }}
{{- end }}
{{- range ternary (list $object.metadata) $object.subjects (eq $object.kind "ServiceAccount") }}
{{- $_ := set . "namespace" $.Release.Namespace }}
{{- end }}
{{- if or (eq $object.kind "ClusterRole") (hasPrefix $.Values.mode $file) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
