# The image that cluster/image/Dockerfile builds.
image: imgcalc:0.7.0
# The image of all pods but the workers, such as one without the libraries for GPUs; null means `image`.
controlImage: null
# For a registry that needs a login, such as [{ name: registry }].
imagePullSecrets: []

# Environment variables of the coordinators, the scaler and the workers. A value that is a map is used as `valueFrom`.
env: {}
# Names of Secrets whose entries become environment variables in all containers, such as AWS_ACCESS_KEY_ID.
environmentSecrets: []

serviceAccount:
  # Give the pods an identity in a cloud, such as eks.amazonaws.com/role-arn. They go on two accounts: <release> for the scaler, and
  # <release>-base for coordinators and workers. Without any, coordinators and workers use the namespace's default account.
  annotations: {}

# Added to all pods.
podLabels: {}
podAnnotations: {}

# Pods run as user and group 1000 and meet the Pod Security Standard "restricted". These replace single fields of the security
# contexts of all pods and all containers; a field that is null is removed.
podSecurityContext: {}
securityContext: {}

# text, or json for one JSON object per line.
logFormat: text

credentials:
  # Creates a CA and the Secrets <release>-ca, -peer, -worker and -client. All but the CA are renewed on each upgrade. Set it
  # to false if you create them yourself with `imgcalc certs`.
  create: true

coordinators:
  # 1, 3 or 5. A group of 3 survives the loss of one. The number cannot be changed after installation.
  count: 3
  # Size of each coordinator's volume. If null, the ledger is lost when most pods are replaced at once, so use null
  # only to try things out.
  storage: 10Gi
  storageClassName: null
  resources:
    requests: { cpu: 500m, memory: 1Gi }

# GPU hours that all pools together may spend on tasks; null means no limit.
hours: null

# Workers are started when tasks are waiting. Pools are used in the order listed. The fields are the same as in pools.toml.
pools: []
# - name: a100
#   max: 16
#   threads: 8
#   idle_seconds: 300
#   # Tasks reach only the base and the allowed places, such as the source of a conversion.
#   worker: [--base, "s3://images/base", --allow, "s3://images/originals"]
#   # Labels for each Job, for example for Kueue.
#   labels: { kueue.x-k8s.io/queue-name: vision }
#   # Without a request or a limit for cpu, a pod requests threads × devices × workers_per_machine.
#   resources:
#     requests: { memory: 32Gi }
#     limits: { nvidia.com/gpu: 1 }
#   # These override the values of the same names above.
#   env: { NCCL_DEBUG: WARN }
#   securityContext: {}
#   # Additional pod fields.
#   pod:
#     nodeSelector: { cloud.google.com/gke-spot: "true" }
#     # Kubernetes gives the files of a volume to the pod's group, unless the claim is read-only.
#     volumes: [{ name: data, persistentVolumeClaim: { claimName: images, readOnly: true } }]
#   volumeMounts: [{ name: data, mountPath: /images }]

metrics:
  # Creates a ServiceMonitor, for clusters with the Prometheus operator.
  serviceMonitor: false
  # Creates a ConfigMap that Grafana's sidecar finds by its label.
  dashboard: false
