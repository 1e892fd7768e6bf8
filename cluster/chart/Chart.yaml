apiVersion: v2
name: imgcalc
description: Image Calculator coordinators, and workers that scale with the workload
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.31.0-0"
