apiVersion: v2
name: balsa
description: A Redis-compatible key-value server that survives the loss of a machine
type: application
version: 0.10.0
appVersion: "0.10.0"
# For persistentVolumeClaimRetentionPolicy.
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, raft, key-value]
