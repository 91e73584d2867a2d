# A minimal hand-written CRD for NVIDIA's ComputeDomain, with the fields that the controller writes.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: computedomains.resource.nvidia.com
spec:
  group: resource.nvidia.com
  scope: Namespaced
  names:
    kind: ComputeDomain
    listKind: ComputeDomainList
    plural: computedomains
    singular: computedomain
  versions:
  - name: v1beta1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [channel, numNodes]
            x-kubernetes-validations:
            - {rule: self == oldSelf, message: is immutable}
            properties:
              numNodes: {type: integer}
              channel:
                type: object
                required: [resourceClaimTemplate]
                properties:
                  resourceClaimTemplate:
                    type: object
                    required: [name]
                    properties:
                      name: {type: string}
