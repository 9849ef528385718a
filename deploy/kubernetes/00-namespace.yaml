# Ringkeep in three zones: docs/DEPLOYING.md, "Kubernetes". The name of this file makes `kubectl apply` take it first.
apiVersion: v1
kind: Namespace
metadata:
  name: ringkeep
  labels:
    pod-security.kubernetes.io/enforce: restricted
