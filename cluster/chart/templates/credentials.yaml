{{- if .Values.credentials.create }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-credentials
  annotations: {{- toYaml $hook | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-credentials
  annotations: {{- toYaml $hook | nindent 4 }}
rules:
- { apiGroups: [""], resources: [secrets], verbs: [create, get, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}-credentials
  annotations: {{- toYaml $hook | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-credentials }
subjects:
- { kind: ServiceAccount, name: {{ .Release.Name }}-credentials, namespace: {{ .Release.Namespace }} }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-credentials
  annotations: {{- toYaml (set $hook "helm.sh/hook-weight" "0") | nindent 4 }}
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{ include "imgcalc.podLabels" (list . "credentials") }}
      annotations: {{ .Values.podAnnotations | default dict | toJson }}
    spec:
      {{- include "imgcalc.pod" (list . dict) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-credentials
      restartPolicy: Never
      containers:
      - name: credentials
        image: {{ include "imgcalc.controlImage" . }}
        {{- include "imgcalc.containerSecurity" (list . dict) | nindent 8 }}
        command: [sh, -ec]
        args:
        # An existing CA is reused, because running programs trust it. All other credentials are replaced.
        - |
          hosts={{ include "imgcalc.hosts" . }},{{ .Release.Name }}
          if [ -e /etc/imgcalc/ca/key.pem ]; then
            ln -s /etc/imgcalc/ca /run/imgcalc/ca
            imgcalc certs add /run/imgcalc --role worker --name worker
            imgcalc certs add /run/imgcalc --role client --name client
            imgcalc certs add /run/imgcalc --role peer --name peer --hosts $hosts
          else
            imgcalc certs new /run/imgcalc --hosts $hosts
            kubectl create secret generic {{ .Release.Name }}-ca --from-file=/run/imgcalc/ca
          fi
          for role in worker client peer; do
            kubectl create secret generic {{ .Release.Name }}-$role --from-file=/run/imgcalc/$role --dry-run=client --output=yaml |
              kubectl apply --filename=-
          done
        volumeMounts:
        - { name: new, mountPath: /run/imgcalc }
        - { name: ca, mountPath: /etc/imgcalc/ca, readOnly: true }
      volumes:
      - { name: new, emptyDir: { medium: Memory } }
      - name: ca
        secret: { secretName: {{ .Release.Name }}-ca, defaultMode: 0440, optional: true }
{{- end }}
