apiVersion: v2
name: quorumkv
description: A distributed, fault-tolerant key-value store built on Raft, with an etcd-compatible API
type: application
version: 0.19.0
appVersion: '0.19.0'
kubeVersion: '>=1.25.0-0'
keywords: [key-value, raft, etcd, database]
annotations:
  licenses: MIT
