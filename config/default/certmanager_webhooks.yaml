# Has cert-manager inject its CA into caBundle. certmanager_names.yaml replaces the placeholders.
apiVersion: admissionregistration.k8s.io/v1
kind: AnyWebhookConfiguration
metadata:
  name: any
  annotations:
    cert-manager.io/inject-ca-from: CERTIFICATE_NAMESPACE/CERTIFICATE_NAME
