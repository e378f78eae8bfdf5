# make manifests writes this file from deploy/helm/hapax. See kustomization.yaml.
apiVersion: v1
kind: Service
metadata:
  name: hapax
  labels: {app: hapax}
spec:
  selector:
    app: hapax
    statefulset.kubernetes.io/pod-name: hapax-0 # after kubectl scale, a second pod would have no records
  ports:
    - {name: redis, port: 6379}
    - {name: metrics, port: 9121}
  # No other server can take over. So clients reach this one also when it cannot accept writes, and
  # its errors tell them why.
  publishNotReadyAddresses: true
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hapax
spec:
  serviceName: hapax
  replicas: 1 # a second one would not share the data
  selector:
    matchLabels: {app: hapax}
  template:
    metadata:
      labels:
        app: hapax
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532 # owns the disk
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      automountServiceAccountToken: false
      enableServiceLinks: false # Kubernetes would set HAPAX_PORT
      containers:
        - name: hapax
          image: hapax:0.16.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - --maxmemory
            - "1gb"
            - --metrics-port
            - "9121"
            - --metrics-bind
            - "*"
          env:
            - name: HAPAX_REQUIREPASS
              valueFrom:
                secretKeyRef: {name: "hapax", key: password}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9121}
          # It is alive while it loads its data, however long that takes.
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 3
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          # With /readyz, a full server would count as down. It would get no clients, or no upgrade.
          readinessProbe:
            httpGet: {path: /servez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 2Gi
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
