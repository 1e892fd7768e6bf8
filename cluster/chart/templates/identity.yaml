{{- with include "imgcalc.identity" . }}
# Coordinators and workers use the base, but must not get the scaler's rights in the cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $.Release.Name }}-base
  annotations: {{ . }}
{{- end }}
