apiVersion: v2
name: lws
description: A controller for the LeaderWorkerSet and DisaggregatedSet APIs
type: application
version: 1.0.0-lws.2
appVersion: v1.0.0-lws.2
kubeVersion: ">=1.34.0-0"
