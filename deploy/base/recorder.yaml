apiVersion: apps/v1
kind: Deployment
metadata:
  name: ganger-recorder
spec:
  # A log has one recorder. The old one stops before the new one upgrades the schema.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/component: recorder}
  template:
    metadata:
      labels: {app.kubernetes.io/component: recorder}
      annotations: {kubectl.kubernetes.io/default-container: recorder}
    spec:
      serviceAccountName: ganger-recorder
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: upgrade
          image: ganger
          args: [db, upgrade, --schema-only]
          env:
            - name: GANGER_STORE
              valueFrom:
                secretKeyRef: {name: ganger-store, key: url}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: recorder
          image: ganger
          args:
            - record
            - --metrics-host=0.0.0.0
            - --metrics-port=8471
          env:
            - name: GANGER_STORE
              valueFrom:
                secretKeyRef: {name: ganger-store, key: url}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - {name: metrics, containerPort: 8471}
          startupProbe: # up to an hour, to read a long log
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
