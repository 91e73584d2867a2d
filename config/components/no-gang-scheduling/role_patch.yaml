# If a test fails, list the components in the order of config/minimal.
- op: test
  path: /rules/3
  value:
    apiGroups: [scheduling.k8s.io]
    resources: [workloads, podgroups]
    verbs: [create, delete, get, list, patch, watch]
- op: remove
  path: /rules/3
