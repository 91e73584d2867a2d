# If a test fails, list the components in the order of config/minimal.
- op: test
  path: /rules/0
  value:
    apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [delete]
- op: remove
  path: /rules/0
