{{- /* Makes no object. Without a cluster, as in `helm template`, lookup finds nothing, not even kube-system. */}}
{{- if .Values.checkSecrets }}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
{{- $needed := list }}
{{- if not .Values.store.url }}
{{- $needed = append $needed (list (.Values.store.existingSecret | default "ganger-store") "url") }}
{{- end }}
{{- if .Values.server.enabled }}
{{- $needed = append $needed (list .Values.server.tlsSecret "tls.crt" "tls.key") }}
{{- end }}
{{- $faults := list }}
{{- range $needed }}
{{- $name := first . }}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace $name }}
{{- if not $secret }}
{{- $faults = append $faults (printf "Secret %s does not exist" $name) }}
{{- else if and (eq $name "ganger-store") (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) $.Release.Name) (ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $secret) "keep") }}
{{- $faults = append $faults "Secret ganger-store was made from store.url, and is deleted without that value" }}
{{- else }}
{{- range rest . }}
{{- if not (dig "data" . "" $secret) }}
{{- $faults = append $faults (printf "Secret %s has no key %s" $name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $faults }}
{{- fail (printf "the Pods could not start in namespace %s: %s. Create the Secrets as docs/operate.md shows, or set checkSecrets=false if they come later" .Release.Namespace (join "; " $faults)) }}
{{- end }}
{{- end }}
{{- end }}
