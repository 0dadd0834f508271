apiVersion: v2
name: klamm
description: A distributed log broker for Kafka's clients
type: application
version: 0.5.0
appVersion: 0.5.0
# Pods have the label apps.kubernetes.io/pod-index since this version.
kubeVersion: ">=1.28.0-0"
