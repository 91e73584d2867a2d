- op: add
  path: /rules/-
  value:
    apiGroups: [scheduling.volcano.sh]
    resources: [podgroups]
    verbs: [create, delete, get, list, patch, watch]
- op: add
  path: /rules/-
  value:
    apiGroups: [scheduling.k8s.io]
    # To give a PodGroup the higher of the leader's and the workers' classes.
    resources: [priorityclasses]
    verbs: [list, watch]
