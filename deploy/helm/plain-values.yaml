# The values from which scripts/make-manifests.mjs generates deploy/kubernetes: an open cluster, with placeholders.
image: RINGKEEP-IMAGE
zones: [ZONE-A, ZONE-B, ZONE-C]
tls:
  enabled: false
gateway:
  enabled: false
upgrade:
  enabled: false
