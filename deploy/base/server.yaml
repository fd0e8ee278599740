apiVersion: apps/v1
kind: Deployment
metadata:
  name: ganger-server
spec:
  replicas: 2 # any number
  selector:
    matchLabels: {app.kubernetes.io/component: server}
  template:
    metadata:
      labels: {app.kubernetes.io/component: server}
    spec:
      serviceAccountName: ganger-server
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: server}
      containers:
        - name: server
          image: ganger
          args:
            - serve
            - --host=0.0.0.0
            - --port=8470
            - --allowed-host=ganger.$(NAMESPACE).svc
            - --read-only
            - --auth=kubernetes
            - --token-audience=ganger
            - --tls-cert=/etc/ganger/tls/tls.crt
            - --tls-key=/etc/ganger/tls/tls.key
          env:
            - name: GANGER_STORE
              valueFrom:
                secretKeyRef: {name: ganger-store, key: url}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - {name: https, containerPort: 8470}
          startupProbe: # up to an hour, to check the hash chain of a long log
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            timeoutSeconds: 5
          lifecycle:
            preStop: # answer until the Service has stopped sending requests
              exec: {command: [sleep, "5"]}
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/ganger/tls, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: tls, secret: {secretName: ganger-tls}}
---
apiVersion: v1
kind: Service
metadata:
  name: ganger
spec:
  selector: {app.kubernetes.io/component: server}
  ports:
    - {name: https, port: 443, targetPort: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ganger-server
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/component: server}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ganger-server
---
# A server may create TokenReviews and SubjectAccessReviews. It may read no object of the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ganger-reviews
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:auth-delegator"}
subjects:
  - {kind: ServiceAccount, name: ganger-server}
