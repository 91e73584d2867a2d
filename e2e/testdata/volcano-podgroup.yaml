# A minimal hand-written CRD for Volcano's PodGroup, with the fields that the controller writes.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: podgroups.scheduling.volcano.sh
spec:
  group: scheduling.volcano.sh
  scope: Namespaced
  names: {kind: PodGroup, listKind: PodGroupList, plural: podgroups, singular: podgroup, shortNames: [pg]}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            properties:
              minMember: {type: integer, format: int32}
              minTaskMember: {type: object, additionalProperties: {type: integer, format: int32}}
              queue: {type: string}
              priorityClassName: {type: string}
              networkTopology:
                type: object
                properties:
                  mode: {type: string, enum: [hard, soft], default: hard}
                  highestTierAllowed: {type: integer, minimum: 0}
              minResources:
                type: object
                additionalProperties:
                  anyOf: [{type: integer}, {type: string}]
                  x-kubernetes-int-or-string: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
