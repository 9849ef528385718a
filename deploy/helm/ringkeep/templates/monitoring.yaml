{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ringkeep
  namespace: {{ .Release.Namespace }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkeep
  podMetricsEndpoints:
    - port: http
      interval: {{ .Values.monitoring.interval }}
      # The rules and the dashboard expect these labels.
      relabelings:
        - { action: replace, targetLabel: job, replacement: ringkeep }
        - { action: replace, targetLabel: cluster, replacement: {{ quote .Release.Namespace }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- if .Values.tls.enabled }}
      {{- $secret := .Values.tls.existingSecret | default "ringkeep-user-prometheus" | quote }}
      {{- $stem := empty .Values.tls.existingSecret | ternary "tls" "user-prometheus" }}
      scheme: https
      tlsConfig:
        serverName: processes.{{ include "ringkeep.domain" . }}
        ca:
          secret: { name: {{ $secret }}, key: ca.crt }
        cert:
          secret: { name: {{ $secret }}, key: {{ $stem }}.crt }
        keySecret: { name: {{ $secret }}, key: {{ $stem }}.key }
      {{- end }}
{{- if .Values.monitoring.rules }}
{{- /* Helm reads no file outside the chart, so scripts/make-manifests.mjs copies these from deploy/monitoring/rules. */}}
{{- range $path, $_ := .Files.Glob "rules/*.yaml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ringkeep-{{ base $path | trimSuffix ".yaml" }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ toJson $.Values.monitoring.labels }}
spec:
  {{- $.Files.Get $path | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
