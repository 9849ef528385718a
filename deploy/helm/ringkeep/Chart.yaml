apiVersion: v2
name: ringkeep
description: A sharded, replicated key-value store, spread over zones and secure by default
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
