apiVersion: v2
name: lws
description: Groups of pods as one unit (LeaderWorkerSet), and several of them as one service (DisaggregatedSet)
type: application
version: 0.1.0
appVersion: v0.1.0
kubeVersion: ">=1.34.0-0"
