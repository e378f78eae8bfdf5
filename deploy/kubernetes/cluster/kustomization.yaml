# Three servers that keep the same data, each on another machine. They need a Secret with two texts:
#
#   kubectl create secret generic hapax --from-literal=password="$(openssl rand -hex 32)" \
#     --from-literal=cluster-secret="$(openssl rand -hex 32)"
#   kubectl apply -k deploy/kubernetes/cluster
#
# Clients connect to hapax-leader:6379.
resources: [hapax.yaml, disruption.yaml, leader.yaml]
images:
  - name: hapax
    newName: hapax # its name in your registry
