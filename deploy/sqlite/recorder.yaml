apiVersion: apps/v1
kind: Deployment
metadata:
  name: ganger-recorder
  namespace: ganger
spec:
  template:
    spec:
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
      initContainers:
        - name: upgrade
          env:
            - {name: GANGER_STORE, value: /var/lib/ganger/ganger.db, valueFrom: null}
          volumeMounts:
            - {name: store, mountPath: /var/lib/ganger}
      containers:
        - name: recorder
          args:
            - record
            - --metrics-host=0.0.0.0
            - --metrics-port=8471
            - --serve
            - --host=0.0.0.0
            - --port=8470
            - --allowed-host=ganger.$(NAMESPACE).svc
            - --read-only
            - --auth=kubernetes
            - --token-audience=ganger
            - --tls-cert=/etc/ganger/tls/tls.crt
            - --tls-key=/etc/ganger/tls/tls.key
          env:
            - {name: GANGER_STORE, value: /var/lib/ganger/ganger.db, valueFrom: null}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          ports:
            - {name: https, containerPort: 8470}
          readinessProbe: # of the server: it must answer also while a kind is not watched
            httpGet: {port: https, scheme: HTTPS}
          resources:
            requests: {memory: 1Gi}
            limits: {memory: 4Gi}
          volumeMounts:
            - {name: store, mountPath: /var/lib/ganger}
            - {name: tls, mountPath: /etc/ganger/tls, readOnly: true}
      volumes:
        - {name: store, persistentVolumeClaim: {claimName: ganger-store}}
        - {name: tls, secret: {secretName: ganger-tls}}
