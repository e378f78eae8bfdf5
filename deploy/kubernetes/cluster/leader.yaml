# make manifests writes this file from deploy/helm/hapax. See kustomization.yaml.
# The one address for clients. Whichever node gets a connection, the leader serves it.
apiVersion: v1
kind: Service
metadata:
  name: hapax-leader
  labels: {app: hapax}
spec:
  selector: {app: hapax}
  ports:
    - {name: redis, port: 6379, targetPort: leader}
