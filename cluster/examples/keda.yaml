# Lets KEDA start the workers, instead of `imgcalc scale`. It expects the chart to be installed as `imgcalc`, without pools
# and with `metrics.serviceMonitor`. Set the image, the base and the address of your Prometheus.
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: imgcalc-workers
spec:
  maxReplicaCount: 8
  pollingInterval: 30
  # The metric does not include busy workers, so only Jobs that are still pending are subtracted from it.
  scalingStrategy: { strategy: accurate }
  # Changing this file must not delete running workers.
  rollout: { strategy: gradual }
  triggers:
  - type: prometheus
    metadata:
      serverAddress: http://prometheus-operated.monitoring:9090
      # With several kinds of workers, create a ScaledJob for each, and select by the labels `hardware` and `base`.
      query: sum(imgcalc_workers_needed)
      threshold: "1"
  jobTargetRef:
    backoffLimit: 0
    template:
      spec:
        restartPolicy: Never
        securityContext:
          runAsNonRoot: true
          runAsUser: 1000
          runAsGroup: 1000
          fsGroup: 1000
          fsGroupChangePolicy: OnRootMismatch
          seccompProfile: { type: RuntimeDefault }
        containers:
        - name: worker
          image: imgcalc:0.7.0
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          command: [imgcalc-worker]
          args:
          - --coordinators=imgcalc-1.imgcalc:4700,imgcalc-2.imgcalc:4700,imgcalc-3.imgcalc:4700
          - --credentials=/etc/imgcalc/credentials
          - --base=s3://images/base
          - --device=cuda
          - --threads=8
          - --idle-seconds=300
          # Pods on the same node must not skew each other's measurements.
          - --host=$(NODE)
          env:
          - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          envFrom:
          - secretRef: { name: s3 }
          # One CPU for each thread.
          resources: { requests: { cpu: 8, memory: 32Gi }, limits: { nvidia.com/gpu: 1 } }
          volumeMounts:
          - { name: credentials, mountPath: /etc/imgcalc/credentials, readOnly: true }
        volumes:
        - name: credentials
          secret: { secretName: imgcalc-worker, defaultMode: 0440 }
