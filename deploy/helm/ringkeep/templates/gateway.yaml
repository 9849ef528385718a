{{- if .Values.gateway.enabled }}
{{- $isSecure := .Values.tls.enabled }}
# The HTTP API and the console.
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    app.kubernetes.io/name: ringkeep-gateway
  ports:
    - { name: api, port: 7480, targetPort: api }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateway
  namespace: {{ .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkeep-gateway
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.gateway.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkeep-gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkeep-gateway
        ringkeep/client: "true"
    spec:
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: ringkeep-gateway
      terminationGracePeriodSeconds: 15
      automountServiceAccountToken: false
      {{- include "ringkeep.podSettings" . | nindent 6 }}
      containers:
        - name: gateway
          image: {{ include "ringkeep.image" . }}
          args:
            - gateway
            - --url={{ include "ringkeep.url" . }}
            - --listen=0.0.0.0:7480
            - {{ ternary "--certs=/etc/ringkeep/certs" "--insecure" $isSecure }}
            {{- range concat (include "ringkeep.serviceNames" (list . "gateway") | splitList " ") .Values.gateway.hosts }}
            - --allow-host={{ . }}
            {{- end }}
            {{- range .Values.gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - { name: api, containerPort: 7480 }
          {{- range $probe, $periodSeconds := dict "livenessProbe" 20 "readinessProbe" 2 }}
          {{ $probe }}:
            httpGet:
              path: /healthz
              port: api
              scheme: {{ ternary "HTTPS" "HTTP" $isSecure }}
              # The gateway refuses requests for hosts that it does not know.
              httpHeaders: [{ name: Host, value: localhost }]
            periodSeconds: {{ $periodSeconds }}
            timeoutSeconds: 5
          {{- end }}
          {{- include "ringkeep.containerSettings" .Values.gateway | nindent 10 }}
          {{- if $isSecure }}
          volumeMounts:
            - { name: ringkeep-certs, mountPath: /etc/ringkeep/certs, readOnly: true }
      volumes:
        {{- include "ringkeep.certsVolume" (dict "root" . "ca" "ringkeep" "stems" (list "gateway-gateway")) | nindent 8 }}
      {{- end }}
{{- end }}
