# Node 1 of three on one machine. Every key and its default: default.yaml.
rpcAddr: '127.0.0.1:8081' # other nodes: forwarded requests, join, status
httpAddr: '127.0.0.1:8080' # clients
raft:
  nodeID: 'node1'
  bindAddr: '127.0.0.1:8082' # consensus traffic
  dataDir: 'data/node1' # relative to the working directory
  logFormat: auto # readable lines in a terminal, JSON otherwise
cluster:
  name: demo
  peers: # the same in every file
    - { id: node1, raft: '127.0.0.1:8082', rpc: '127.0.0.1:8081', http: '127.0.0.1:8080' }
    - { id: node2, raft: '127.0.0.1:8092', rpc: '127.0.0.1:8091', http: '127.0.0.1:8090' }
    - { id: node3, raft: '127.0.0.1:8102', rpc: '127.0.0.1:8101', http: '127.0.0.1:8100' }
