- op: add
  path: /rules/-
  value:
    apiGroups: [resource.nvidia.com]
    resources: [computedomains]
    verbs: [create, delete, get, list, patch, watch]
