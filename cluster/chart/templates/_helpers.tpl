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

{{/* The image of all pods but the workers. */}}
{{- define "imgcalc.controlImage" -}}
{{- .Values.controlImage | default .Values.image -}}
{{- end -}}

{{/* Takes a list of maps. The fields of a later one replace those of earlier ones, and null removes them. */}}
{{- define "imgcalc.override" -}}
{{- $all := dict -}}
{{- range $map := . -}}
{{- range $field, $value := $map -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $all $field -}}
{{- else -}}
{{- $_ := set $all $field $value -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/*
The helpers below take the list of the chart's context and a pool, which is empty for all pods but the workers. Their defaults
are here and not in values.yaml, so that `helm upgrade --reuse-values` gets them too.
*/}}

{{/* Fields of all pods. With those of their containers, they meet the Pod Security Standard "restricted". */}}
{{- define "imgcalc.pod" -}}
{{- $values := (first .).Values -}}
{{- $own := (last .).pod | default dict -}}
{{- $security := dict "runAsNonRoot" true "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000 -}}
{{- $_ := set $security "fsGroupChangePolicy" "OnRootMismatch" -}}
{{- $_ := set $security "seccompProfile" (dict "type" "RuntimeDefault") -}}
securityContext: {{ include "imgcalc.override" (list $security $values.podSecurityContext $own.securityContext) }}
{{- with concat ($values.imagePullSecrets | default list) ($own.imagePullSecrets | default list) | uniq }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* Fields of all containers. It ends with the list `env`, so that a container can add its own variables. */}}
{{- define "imgcalc.container" -}}
{{- $values := (first .).Values -}}
{{- $pool := last . -}}
{{- $sources := list -}}
{{- range $values.environmentSecrets -}}
{{- $sources = append $sources (dict "secretRef" (dict "name" .)) -}}
{{- end -}}
{{- $env := dict "IMGCALC_LOG_FORMAT" $values.logFormat -}}
{{- range $resource, $count := ($pool.resources | default dict).limits -}}
{{- if and (regexMatch "^nvidia.com/(gpu|mig)" $resource) (int $count) -}}
{{- $_ := set $env "IMGCALC_DEVICE" "cuda" -}}
{{- end -}}
{{- end -}}
{{ include "imgcalc.containerSecurity" . }}
envFrom: {{ toJson $sources }}
env:
{{- range $name, $value := include "imgcalc.override" (list $env $values.env $pool.env) | fromJson }}
{{- if kindIs "map" $value }}
- {{ dict "name" $name "valueFrom" $value | toJson }}
{{- else }}
- {{ dict "name" $name "value" (kindIs "string" $value | ternary $value (toJson $value)) | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "imgcalc.containerSecurity" -}}
{{- $security := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) -}}
securityContext: {{ include "imgcalc.override" (list $security (first .).Values.securityContext (last .).securityContext) }}
{{- end -}}

{{/* Annotations that give a service account an identity in a cloud; empty if there are none. */}}
{{- define "imgcalc.identity" -}}
{{- with (.Values.serviceAccount | default dict).annotations }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* The labels of a pod. Takes the list of the chart's context and the pod's component. */}}
{{- define "imgcalc.podLabels" -}}
{{- $own := set (include "imgcalc.labels" (first .) | fromYaml) "app.kubernetes.io/component" (last .) -}}
{{- include "imgcalc.override" (list (first .).Values.podLabels $own) -}}
{{- end -}}
