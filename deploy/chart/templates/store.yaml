{{- with .Values.store.url }}
{{- if $.Values.store.existingSecret }}
{{- fail "store: give existingSecret or url, not both" }}
{{- end }}
{{- /* Not in the schema, whose error would show the password. */}}
{{- if not (regexMatch "^postgres(ql)?([+][a-z0-9]+)?://" .) }}
{{- fail "store.url: must begin with postgresql://; deploy/sqlite/ runs on SQLite" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {{ include "ganger.metadata" (list $ "ganger-store") }}
data:
  url: {{ b64enc . }}
{{- end }}
