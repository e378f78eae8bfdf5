# make manifests writes this file from deploy/helm/hapax. See kustomization.yaml.
apiVersion: v1
kind: Service
metadata:
  name: hapax
  labels: {app: hapax}
spec:
  selector:
    app: hapax
  ports:
    - {name: redis, port: 6379}
    - {name: metrics, port: 9121}
  # Each node has a name, also before it is ready.
  clusterIP: None
  publishNotReadyAddresses: true
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hapax
spec:
  serviceName: hapax
  replicas: 3
  podManagementPolicy: Parallel # at the first start they wait for each other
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
      terminationGracePeriodSeconds: 604800 # for preStop. With the other nodes up, a stop takes seconds
      affinity:
        podAntiAffinity: # with fewer than three machines, a node stays Pending
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: hapax}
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
            - --cluster-nodes
            - hapax-0.hapax:6379,hapax-1.hapax:6379,hapax-2.hapax:6379
            - --leader-port
            - "6380"
          env:
            - name: HAPAX_REQUIREPASS
              valueFrom:
                secretKeyRef: {name: "hapax", key: password}
            - name: HAPAX_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: "hapax", key: cluster-secret}
            - name: HAPAX_CLUSTER_SECOND_SECRET
              valueFrom:
                secretKeyRef: {name: "hapax", key: cluster-second-secret, optional: true}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9121}
            - {name: leader, containerPort: 6380}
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
          lifecycle:
            preStop: # a rollout ignores the PodDisruptionBudget, so a node waits here while the majority needs it
              httpGet: {path: /prestop, port: metrics}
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
