# Assumes that the manager is installed in lws-system.
- op: replace
  path: /spec/endpoints/0/tlsConfig
  value:
    serverName: lws-controller-manager-metrics-service.lws-system.svc
    insecureSkipVerify: false
    ca:
      secret:
        name: metrics-server-cert
        key: ca.crt
