# Probes need no rule, because a pod always accepts connections from its own node.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: controller-manager
  namespace: system
spec:
  podSelector:
    matchLabels:
      control-plane: controller-manager
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: 9443, protocol: TCP}
    from:
    # The placeholder is invalid on purpose: a wrong range would block all admission requests.
    - ipBlock: {cidr: API_SERVER_CIDR}
  - ports:
    - {port: 8443, protocol: TCP}
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
