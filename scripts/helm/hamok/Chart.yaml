apiVersion: v2
name: hamok
description: A Redis-compatible server that replicates its data with Raft
type: application
# Both versions are the one in meson.build.
version: 0.25.0
appVersion: "0.25.0"
kubeVersion: ">=1.27.0-0"
keywords: [redis, raft, database]
