apiVersion: v2
name: diststore
description: A replicated key/value store for HTTP and Redis clients
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
