# `npm run dev`: a single-node cluster.
rpcAddr: '127.0.0.1:8081'
httpAddr: '127.0.0.1:8080'
raft:
  nodeID: 'dev'
  bindAddr: '127.0.0.1:8082'
  dataDir: 'data/dev'
  logLevel: 'debug'
