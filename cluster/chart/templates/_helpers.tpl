{{- define "imgcalc.hosts" -}}
{{- $hosts := list -}}
{{- range $id := untilStep 1 (int (add1 .Values.coordinators.count)) 1 -}}
{{- $hosts = append $hosts (printf "%s-%d.%s" $.Release.Name $id $.Release.Name) -}}
{{- end -}}
{{- join "," $hosts -}}
{{- end -}}

{{- define "imgcalc.addresses" -}}
{{- include "imgcalc.hosts" . | replace "," ":4700," }}:4700
{{- end -}}

{{- define "imgcalc.labels" -}}
app.kubernetes.io/name: imgcalc
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Environment variables of all programs. It ends with the list `env`, so that a container can add its own. */}}
{{- define "imgcalc.environment" -}}
{{- $sources := list -}}
{{- range .Values.environmentSecrets -}}
{{- $sources = append $sources (dict "secretRef" (dict "name" .)) -}}
{{- end -}}
envFrom: {{ toJson $sources }}
env:
- { name: IMGCALC_LOG_FORMAT, value: {{ .Values.logFormat | quote }} }
{{- end -}}

{{- define "imgcalc.user" -}}
securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
{{- end -}}
