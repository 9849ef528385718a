{{- /* Refuses values that a command or cert-manager would refuse, where values.schema.json cannot express the rule. Creates nothing. */}}

{{- /* A duration such as 1.5s or 1h30m in ms. */}}
{{- define "ringkeep.milliseconds" -}}
{{- $units := dict "ms" 1 "s" 1000 "m" 60000 "h" 3600000 "d" 86400000 }}
{{- $sum := 0.0 }}
{{- range regexFindAll "[0-9.]+[a-z]+" . -1 }}
{{- $sum = mulf (regexFind "[0-9.]+" . | float64) (regexFind "[a-z]+" . | get $units) | addf $sum }}
{{- end }}
{{- $sum }}
{{- end }}

{{- /* Takes the name of a duration, its value if it has one, and its minimum and maximum. */}}
{{- define "ringkeep.checkDuration" -}}
{{- $name := index . 0 }}{{ $min := index . 2 }}{{ $max := index . 3 }}
{{- with index . 1 }}
{{- $ms := include "ringkeep.milliseconds" . | float64 }}
{{- if or (ne $ms (floor $ms)) (lt $ms (include "ringkeep.milliseconds" $min | float64)) (gt $ms (include "ringkeep.milliseconds" $max | float64)) }}
{{- fail (printf "%s must be from %s to %s, in whole milliseconds, not %s" $name $min $max .) }}
{{- end }}
{{- end }}
{{- end }}

{{- if .Values.backup.enabled }}
{{- include "ringkeep.checkDuration" (list "backup.every" .Values.backup.every "1s" "30d") }}
{{- end }}
{{- include "ringkeep.checkDuration" (list "gateway.drain" .Values.gateway.drain "0s" "1h") }}
{{- include "ringkeep.checkDuration" (list "gateway.keepAlive" .Values.gateway.keepAlive "1s" "1d") }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- /* The maximum is the longest duration that Go can represent. */}}
{{- include "ringkeep.checkDuration" (list "tls.duration" .Values.tls.duration "1h" "2562047h") }}
{{- end }}

{{- with (.Values.restore).until }}
{{- $day := trim . | substr 0 10 }}
{{- if ne $day (print $day " 12" | toDate "2006-01-02 15" | date "2006-01-02") }}
{{- fail (printf "restore.until names the day %s, which does not exist" $day) }}
{{- end }}
{{- end }}

{{- $nodes := mul (include "ringkeep.letters" . | splitList " " | len) .Values.node.perZone }}
{{- if gt $nodes 1000 }}{{ fail (printf "zones and node.perZone give %d nodes, but at most 1000 are possible" $nodes) }}{{ end }}
{{- if gt (int .Values.replicationFactor) $nodes }}
{{- fail (printf "replicationFactor %v needs as many nodes, but zones and node.perZone give %d" .Values.replicationFactor $nodes) }}
{{- end }}
{{- range $name, $selector := dict "nodeSelector" .Values.nodeSelector "node.nodeSelector" .Values.node.nodeSelector "router.nodeSelector" .Values.router.nodeSelector "etcd.nodeSelector" .Values.etcd.nodeSelector }}
{{- if hasKey ($selector | default dict) "topology.kubernetes.io/zone" }}{{ fail (print $name " must not name a zone: set zones instead") }}{{ end }}
{{- end }}
{{- include "ringkeep.checkAgainstPods" . }}
{{- include "ringkeep.checkEncryption" . }}
