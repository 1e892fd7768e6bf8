{{/* The PodTemplate of a pool's workers. Takes the list of the chart's context and the pool. */}}
{{- define "imgcalc.worker" -}}
{{- $root := first . }}
{{- with last . }}
{{- $pod := .pod | default dict }}
{{- if $pod.containers }}
{{- fail (printf "pool %s: the chart defines the containers; use `resources`, `env`, `securityContext` and `volumeMounts`" .name) }}
{{- end }}
{{- $hasMemory := false }}
{{- range .volumeMounts }}
{{- $hasMemory = or $hasMemory (eq (clean .mountPath) "/dev/shm") }}
{{- end }}
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ $root.Release.Name }}-{{ .name }}
  labels: {{- mergeOverwrite (include "imgcalc.labels" $root | fromYaml) (.labels | default dict) | toYaml | nindent 4 }}
template:
  metadata:
    labels: {{ include "imgcalc.podLabels" (list $root "worker") }}
    annotations: {{ $root.Values.podAnnotations | default dict | toJson }}
  spec:
    {{- include "imgcalc.pod" (list $root .) | nindent 4 }}
    {{- if and (include "imgcalc.identity" $root) (not $pod.serviceAccountName) }}
    serviceAccountName: {{ $root.Release.Name }}-base
    {{- end }}
    {{- with omit $pod "securityContext" "imagePullSecrets" "volumes" }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    containers:
    - name: worker
      image: {{ $root.Values.image }}
      command: [imgcalc-worker]
      args: [--credentials=/etc/imgcalc/credentials]
      {{- include "imgcalc.container" (list $root .) | nindent 6 }}
      resources: {{- toYaml (.resources | default dict) | nindent 8 }}
      volumeMounts:
      - { name: credentials, mountPath: /etc/imgcalc/credentials, readOnly: true }
      {{- if not $hasMemory }}
      # A container gets 64 MB there, which is too little for NCCL to train on several GPUs.
      - { name: shared-memory, mountPath: /dev/shm }
      {{- end }}
      {{- with .volumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    volumes:
    - name: credentials
      secret: { secretName: {{ $root.Release.Name }}-worker, defaultMode: 0440 }
    {{- if not $hasMemory }}
    - { name: shared-memory, emptyDir: { medium: Memory } }
    {{- end }}
    {{- with $pod.volumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-pools
data:
  {{- range .Values.pools }}
  {{ .name }}.yaml: {{ include "imgcalc.worker" (list $ .) | toJson }}
  {{- end }}
  pools.toml: |
    {{- if not (kindIs "invalid" .Values.hours) }}
    hours = {{ toJson .Values.hours }}
    {{- end }}
    {{- range .Values.pools }}
    [[pool]]
    max = {{ required "every pool needs a max" .max | toJson }}
    threads = {{ required "every pool needs threads" .threads | toJson }}
    {{- range $field, $value := omit . "max" "threads" "labels" "pod" "resources" "env" "securityContext" "volumeMounts" }}
    {{- if not (kindIs "invalid" $value) }}
    {{ $field }} = {{ toJson $value }}
    {{- end }}
    {{- end }}
    kubernetes = { file = "{{ .name }}.yaml" }
    {{- end }}
