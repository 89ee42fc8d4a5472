apiVersion: v2
name: quorumkv
description: A distributed, fault-tolerant key-value store on Raft, with the API of etcd
type: application
version: 0.15.0
appVersion: '0.15.0'
kubeVersion: '>=1.25.0-0'
keywords: [key-value, raft, etcd, database]
annotations:
  licenses: MIT
