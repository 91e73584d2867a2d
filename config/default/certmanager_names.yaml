# Copies the final names and namespace into the Certificates and webhook configurations.
- source: {kind: Certificate, name: serving-cert, fieldPath: metadata.namespace}
  targets:
  - select: {kind: MutatingWebhookConfiguration}
    fieldPaths: ["metadata.annotations.[cert-manager.io/inject-ca-from]"]
    options: {delimiter: /, index: 0}
  - select: {kind: ValidatingWebhookConfiguration}
    fieldPaths: ["metadata.annotations.[cert-manager.io/inject-ca-from]"]
    options: {delimiter: /, index: 0}
- source: {kind: Certificate, name: serving-cert, fieldPath: metadata.name}
  targets:
  - select: {kind: MutatingWebhookConfiguration}
    fieldPaths: ["metadata.annotations.[cert-manager.io/inject-ca-from]"]
    options: {delimiter: /, index: 1}
  - select: {kind: ValidatingWebhookConfiguration}
    fieldPaths: ["metadata.annotations.[cert-manager.io/inject-ca-from]"]
    options: {delimiter: /, index: 1}
- source: {kind: Service, name: webhook-service, fieldPath: metadata.name}
  targets:
  - select: {kind: Certificate, name: serving-cert}
    fieldPaths: [spec.dnsNames.0, spec.dnsNames.1]
    options: {delimiter: ., index: 0}
- source: {kind: Service, name: webhook-service, fieldPath: metadata.namespace}
  targets:
  - select: {kind: Certificate, name: serving-cert}
    fieldPaths: [spec.dnsNames.0, spec.dnsNames.1]
    options: {delimiter: ., index: 1}
- source: {kind: Service, name: controller-manager-metrics-service, fieldPath: metadata.name}
  targets:
  - select: {kind: Certificate, name: metrics-cert}
    fieldPaths: [spec.dnsNames.0, spec.dnsNames.1]
    options: {delimiter: ., index: 0}
- source: {kind: Service, name: controller-manager-metrics-service, fieldPath: metadata.namespace}
  targets:
  - select: {kind: Certificate, name: metrics-cert}
    fieldPaths: [spec.dnsNames.0, spec.dnsNames.1]
    options: {delimiter: ., index: 1}
