apiVersion: v2
name: diststore
description: A replicated key/value store for HTTP and Redis clients
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
