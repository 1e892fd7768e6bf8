{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- if ne (int .spec.replicas) (int $.Values.coordinators.count) -}}
{{- fail (printf "coordinators.count is %v, but this group was installed with %v, and the count cannot change" $.Values.coordinators.count .spec.replicas) -}}
{{- end -}}
{{- end -}}
{{- $peers := list -}}
{{- range $at, $host := splitList "," (include "imgcalc.hosts" .) -}}
{{- $peers = append $peers (printf "%d=%s:4700" (add1 $at) $host) -}}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "imgcalc.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Coordinators must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "imgcalc.labels" . | nindent 4 }}
    app.kubernetes.io/component: coordinator
  ports:
  - { name: grpc, port: 4700 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "imgcalc.labels" . | nindent 6 }}
      app.kubernetes.io/component: coordinator
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "imgcalc.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.coordinators.count }}
  # A pod's ordinal is its coordinator's first id, and ids start at 1.
  ordinals: { start: 1 }
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "imgcalc.labels" . | nindent 6 }}
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels: {{ include "imgcalc.podLabels" (list . "coordinator") }}
      annotations: {{ .Values.podAnnotations | default dict | toJson }}
    spec:
      {{- include "imgcalc.pod" (list . dict) | nindent 6 }}
      {{- if include "imgcalc.identity" . }}
      serviceAccountName: {{ .Release.Name }}-base
      {{- end }}
      containers:
      - name: coordinator
        image: {{ include "imgcalc.controlImage" . }}
        command: [imgcalc]
        args:
        - coordinator
        - --id=$(ID)
        - --peers={{ join "," $peers }}
        # A pod whose volume was replaced or restored joins the group as a new member.
        - --rejoin
        - --listen=0.0.0.0:4700
        - --data-dir=/var/lib/imgcalc
        - --credentials=/etc/imgcalc/credentials
        {{- include "imgcalc.container" (list . dict) | nindent 8 }}
        - name: ID
          valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
        ports:
        - { name: grpc, containerPort: 4700 }
        readinessProbe: { tcpSocket: { port: grpc } }
        resources: {{- toYaml (.Values.coordinators.resources | default dict) | nindent 10 }}
        volumeMounts:
        - { name: data, mountPath: /var/lib/imgcalc }
        - { name: credentials, mountPath: /etc/imgcalc/credentials, readOnly: true }
      volumes:
      - name: credentials
        secret: { secretName: {{ .Release.Name }}-peer, defaultMode: 0440 }
      {{- if not .Values.coordinators.storage }}
      - { name: data, emptyDir: {} }
      {{- end }}
  {{- if .Values.coordinators.storage }}
  volumeClaimTemplates:
  - metadata: { name: data }
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.coordinators.storageClassName }}
      storageClassName: {{ . }}
      {{- end }}
      resources: { requests: { storage: {{ .Values.coordinators.storage }} } }
  {{- end }}
