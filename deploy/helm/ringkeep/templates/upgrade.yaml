{{- if .Values.upgrade.enabled }}
{{- $sizes := include "ringkeep.sets" . | fromJson }}
{{- $sets := keys $sizes | sortAlpha }}
{{- $pods := list }}
{{- range $set, $size := $sizes }}
{{- range until (int $size) }}{{ $pods = append $pods (printf "%s-%d" $set .) }}{{ end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: upgrade
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: upgrade
  namespace: {{ .Release.Namespace }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: {{ toJson $sets }} }
  - { apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: upgrade
  namespace: {{ .Release.Namespace }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: upgrade }
subjects:
  - { kind: ServiceAccount, name: upgrade, namespace: {{ .Release.Namespace }} }
---
# Replaces outdated pods one at a time, nodes first. The Job and its log stay until the next upgrade.
apiVersion: batch/v1
kind: Job
metadata:
  name: upgrade
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  activeDeadlineSeconds: {{ int .Values.upgrade.timeoutSeconds }}
  backoffLimit: 4
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkeep-upgrade
        ringkeep/client: "true"
    spec:
      restartPolicy: Never
      # As process 1 it ignores SIGTERM, and it must not go on beside the Job of a later upgrade.
      terminationGracePeriodSeconds: 1
      serviceAccountName: upgrade
      {{- include "ringkeep.podSettings" . | nindent 6 }}
      containers:
        - name: upgrade
          image: {{ include "ringkeep.image" . }}
          command: [node, /opt/ringkeep/deploy/helm/roll-pods.mjs, /var/run/secrets/kubernetes.io/serviceaccount]
          args: {{ toJson $sets }}
          env:
            - { name: RINGKEEP_URL, value: "{{ include "ringkeep.url" . }}" }
            {{- if .Values.tls.enabled }}
            {{- include "ringkeep.credentials" "user-admin" | nindent 12 }}
            {{- end }}
          {{- include "ringkeep.containerSettings" .Values.upgrade | nindent 10 }}
          {{- if .Values.tls.enabled }}
          volumeMounts:
            - { name: ringkeep-certs, mountPath: /etc/ringkeep/certs, readOnly: true }
      volumes:
        {{- include "ringkeep.certsVolume" (dict "root" . "ca" "ringkeep" "stems" (list "user-admin")) | nindent 8 }}
      {{- end }}
{{- end }}
