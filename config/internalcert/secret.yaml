# The manager stores its CA and serving certificate in this Secret.
apiVersion: v1
kind: Secret
metadata:
  name: webhook-server-cert
  namespace: system
