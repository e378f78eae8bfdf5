# One Hapax server with a disk of its own. It needs a Secret with the password:
#
#   kubectl create secret generic hapax --from-literal=password="$(openssl rand -hex 32)"
#   kubectl apply -k deploy/kubernetes/server
resources: [hapax.yaml]
images:
  - name: hapax
    newName: hapax # its name in your registry
