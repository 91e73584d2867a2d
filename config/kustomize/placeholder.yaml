# This object is never rendered. kustomization.yaml explains its purpose.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: Placeholder
metadata: {name: placeholder}
