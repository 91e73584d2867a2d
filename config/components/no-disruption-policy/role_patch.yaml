# If a test fails, list the components in the order of config/minimal.
- op: test
  path: /rules/1
  value:
    apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [create, delete, get, patch]
- op: remove
  path: /rules/1
- op: test
  path: /rules/1
  value:
    apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
- op: remove
  path: /rules/1
