apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  {{- with include "imgcalc.identity" . }}
  annotations: {{ . }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}
rules:
- { apiGroups: [batch], resources: [jobs], verbs: [create, delete, get, list] }
- { apiGroups: [""], resources: [pods], verbs: [get, list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }} }
subjects:
- { kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }
---
# The scaler starts workers. Commands such as `kubectl exec deploy/{{ .Release.Name }} -- imgcalc ls` run here, too.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "imgcalc.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "imgcalc.labels" . | nindent 6 }}
      app.kubernetes.io/component: scaler
  template:
    metadata:
      labels: {{ include "imgcalc.podLabels" (list . "scaler") }}
      annotations:
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # Changing the pools or their hours restarts the scaler.
        checksum/pools: {{ list .Values.hours .Values.pools | toJson | sha256sum }}
    spec:
      {{- include "imgcalc.pod" (list . dict) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}
      containers:
      - name: scaler
        image: {{ include "imgcalc.controlImage" . }}
        {{- if .Values.pools }}
        command: [imgcalc]
        args: [scale, /etc/imgcalc/pools/pools.toml]
        {{- else }}
        # Without pools, this pod is only used to run commands.
        command: [sleep, infinity]
        {{- end }}
        {{- include "imgcalc.container" (list . dict) | nindent 8 }}
        - { name: IMGCALC_TO, value: {{ include "imgcalc.addresses" . | quote }} }
        - { name: IMGCALC_CREDENTIALS, value: /etc/imgcalc/credentials }
        - { name: IMGCALC_DATA_DIR, value: /var/lib/imgcalc }
        volumeMounts:
        - { name: data, mountPath: /var/lib/imgcalc }
        - { name: pools, mountPath: /etc/imgcalc/pools }
        - { name: credentials, mountPath: /etc/imgcalc/credentials, readOnly: true }
      volumes:
      - { name: data, emptyDir: {} }
      - name: pools
        configMap: { name: {{ .Release.Name }}-pools }
      - name: credentials
        secret: { secretName: {{ .Release.Name }}-client, defaultMode: 0440 }
