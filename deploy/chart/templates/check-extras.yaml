{{- /* Makes no object. Refuses extras that clash with the chart or each other, which the schema cannot say clearly. */}}
{{- $chart := "the chart" }}
{{- $variables := dict "GANGER_STORE" "store.existingSecret or store.url" "GANGER_CLUSTER" "clusterName" "GANGER_AUTOSCALER_NAMESPACE" "autoscalerNamespace" "NAMESPACE" $chart }}
{{- $volumes := dict "tmp" $chart "config" $chart "tls" $chart }}
{{- $paths := dict "/tmp" $chart "/etc/ganger/config" $chart "/etc/ganger/tls" $chart }}

{{- range list (list "extraEnv" "name" $variables) (list "extraVolumes" "name" $volumes) (list "extraVolumeMounts" "mountPath" $paths) }}
{{- $list := index . 0 }}
{{- $key := index . 1 }}
{{- $setBy := index . 2 }}
{{- range $index, $item := index $.Values $list }}
{{- $place := printf "%s[%d]" $list $index }}
{{- $value := get $item $key }}
{{- with get $setBy (clean $value) }}
{{- fail (printf "%s.%s: Invalid value: %q: is already set by %s" $place $key $value .) }}
{{- end }}
{{- $_ := set $setBy (clean $value) $place }}
{{- end }}
{{- end }}

{{- range $index, $mount := .Values.extraVolumeMounts }}
{{- if not (hasPrefix "extraVolumes" (get $volumes $mount.name)) }}
{{- fail (printf "extraVolumeMounts[%d].name: Invalid value: %q: must be a name in extraVolumes" $index $mount.name) }}
{{- end }}
{{- end }}

{{- range $key, $_ := pick (.Values.podAnnotations | default dict) "checksum/config" "kubectl.kubernetes.io/default-container" }}
{{- fail (printf "podAnnotations: Invalid value: %q: is already set by the chart" $key) }}
{{- end }}

{{- range $key, $_ := pick (.Values.podLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/component" }}
{{- fail (printf "podLabels: Invalid value: %q: is already set by the chart" $key) }}
{{- end }}
