# make manifests writes this file from deploy/helm/hapax. See kustomization.yaml.
# Two of three must run, so Kubernetes drains one machine at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hapax
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: hapax}
