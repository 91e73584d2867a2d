apiVersion: config.lws.x-k8s.io/v1alpha1
kind: Configuration
webhook: {port: 0x1F}
clientConnection: &a {qps: .inf}
