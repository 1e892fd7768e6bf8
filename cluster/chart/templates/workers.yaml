{{- range .Values.pools }}
{{- $pod := .pod | default dict }}
{{- if $pod.containers }}
{{- fail (printf "pool %s: the chart defines the containers; use `resources` and `volumeMounts`" .name) }}
{{- end }}
{{- $security := (include "imgcalc.user" $ | fromYaml).securityContext }}
{{- range $field, $value := $pod.securityContext }}
{{- $_ := set $security $field $value }}
{{- end }}
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ $.Release.Name }}-{{ .name }}
  labels: {{- mergeOverwrite (include "imgcalc.labels" $ | fromYaml) (.labels | default dict) | toYaml | nindent 4 }}
template:
  metadata:
    labels: {{- include "imgcalc.labels" $ | nindent 6 }}
      app.kubernetes.io/component: worker
  spec:
    securityContext: {{- toYaml $security | nindent 6 }}
    {{- with omit $pod "securityContext" "volumes" }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    containers:
    - name: worker
      image: {{ $.Values.image }}
      command: [imgcalc-worker]
      args: [--credentials=/etc/imgcalc/credentials]
      {{- include "imgcalc.environment" $ | nindent 6 }}
      resources: {{- toYaml (.resources | default dict) | nindent 8 }}
      volumeMounts:
      - { name: credentials, mountPath: /etc/imgcalc/credentials, readOnly: true }
      {{- with .volumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    volumes:
    - name: credentials
      secret: { secretName: {{ $.Release.Name }}-worker, defaultMode: 0440 }
    {{- with $pod.volumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-pools
data:
  pools.toml: |
    {{- if not (kindIs "invalid" .Values.hours) }}
    hours = {{ toJson .Values.hours }}
    {{- end }}
    {{- range .Values.pools }}
    [[pool]]
    max = {{ required "every pool needs a max" .max | toJson }}
    threads = {{ required "every pool needs threads" .threads | toJson }}
    {{- range $field, $value := omit . "max" "threads" "labels" "pod" "resources" "volumeMounts" }}
    {{- if not (kindIs "invalid" $value) }}
    {{ $field }} = {{ toJson $value }}
    {{- end }}
    {{- end }}
    kubernetes = { template = "{{ $.Release.Name }}-{{ .name }}" }
    {{- end }}
