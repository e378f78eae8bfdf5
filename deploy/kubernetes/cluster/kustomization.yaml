# Three servers that keep the same data, each on another machine. They need a Secret with two texts:
#
#   kubectl create secret generic hapax --from-literal=password="$(openssl rand -hex 32)" \
#     --from-literal=cluster-secret="$(openssl rand -hex 32)"
#   kubectl apply -k deploy/kubernetes/cluster
#
# Clients connect to hapax-leader:6379.
resources: [../server, disruption.yaml, leader.yaml]
patches:
  - patch: |
      apiVersion: v1
      kind: Service
      metadata:
        name: hapax
      spec:
        clusterIP: None # gives each server a name
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: hapax
      spec:
        replicas: 3
        podManagementPolicy: Parallel # at the first start they wait for each other
        template:
          spec:
            affinity:
              podAntiAffinity: # with fewer than three machines, a server stays Pending
                requiredDuringSchedulingIgnoredDuringExecution:
                  - topologyKey: kubernetes.io/hostname
                    labelSelector:
                      matchLabels: {app: hapax}
            containers:
              - name: hapax
                args:
                  - --maxmemory
                  - 1gb
                  - --metrics-port
                  - "9121"
                  - --metrics-bind
                  - "*"
                  - --cluster-nodes
                  - hapax-0.hapax:6379,hapax-1.hapax:6379,hapax-2.hapax:6379
                  - --leader-port
                  - "6380"
                ports:
                  - {name: leader, containerPort: 6380}
                readinessProbe: # /readyz would take all three out of hapax-leader when memory is full
                  httpGet: {path: /servez, port: metrics}
                  periodSeconds: 2
                env:
                  - name: HAPAX_CLUSTER_SECRET
                    valueFrom:
                      secretKeyRef: {name: hapax, key: cluster-secret}
