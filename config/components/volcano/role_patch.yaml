- op: add
  path: /rules/-
  value:
    apiGroups: [scheduling.volcano.sh]
    resources: [podgroups]
    verbs: [create, delete, get, list, patch, watch]
