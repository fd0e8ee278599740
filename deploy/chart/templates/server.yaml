{{- if .Values.server.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata: {{ include "ganger.metadata" (list . "ganger-server") }}
spec:
  replicas: {{ .Values.server.replicas }}
  selector:
    matchLabels: {{ include "ganger.selector" "server" }}
  template:
    metadata:
      labels: {{ include "ganger.podLabels" (list . "server") }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: ganger-server
      {{- include "ganger.pod" . | nindent 6 }}
      {{- include "ganger.spread" "server" | nindent 6 }}
      containers:
        - name: server
          args:
            - serve
            - --host=0.0.0.0
            - --port=8470
            - --allowed-host=ganger.$(NAMESPACE).svc
            - --read-only
            - --auth=kubernetes
            {{- range dig "tokenAudiences" (list "ganger") .Values.server }}
            - {{ print "--token-audience=" . | quote }}
            {{- end }}
            - --tls-cert=/etc/ganger/tls/tls.crt
            - --tls-key=/etc/ganger/tls/tls.key
            {{- range .Values.server.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "ganger.container" . | nindent 10 }}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            {{- include "ganger.more" .Values.extraEnv | indent 12 }}
          ports:
            - {name: https, containerPort: 8470}
          {{- include "ganger.probes" "port: https, scheme: HTTPS" | nindent 10 }}
          lifecycle:
            preStop: # answer until the Service has stopped sending requests
              exec: {command: [sleep, "5"]}
          resources: {{ toJson .Values.server.resources }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/ganger/tls, readOnly: true}
            {{- include "ganger.more" .Values.extraVolumeMounts | indent 12 }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: tls, secret: {secretName: {{ quote .Values.server.tlsSecret }}}}
        {{- include "ganger.more" .Values.extraVolumes | indent 8 }}
---
apiVersion: v1
kind: Service
metadata: {{ include "ganger.metadata" (list . "ganger" (.Values.service).annotations) }}
spec:
  selector: {{ include "ganger.selector" "server" }}
  ports:
    - {name: https, port: 443, targetPort: https}
---
{{ include "ganger.budget" (list . "server") }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{ include "ganger.metadata" (list . "ganger-server" (.Values.serviceAccount).annotations) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ganger-reviews, labels: {app.kubernetes.io/name: ganger}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:auth-delegator"}
subjects:
  - {kind: ServiceAccount, name: ganger-server, namespace: {{ quote .Release.Namespace }}}
{{- end }}
