# Ringkeep in three zones: docs/operate/kubernetes.md, "Plain manifests". The name of this file makes `kubectl apply` take it first.
apiVersion: v1
kind: Namespace
metadata:
  name: ringkeep
  labels:
    pod-security.kubernetes.io/enforce: restricted
