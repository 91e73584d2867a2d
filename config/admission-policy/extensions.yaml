# Gives sets the extensions of lws although their client, such as KServe or Dynamo, knows only
# upstream's fields. See docs/tasks/other-tools.md. To enable it for a namespace:
#
#   kubectl apply -f config/admission-policy/extensions.yaml
#   kubectl label namespace NAME leaderworkerset.sigs.k8s.io/keep-extensions=true
#
# Kubernetes 1.36 and newer serve this API version. On 1.34 and 1.35, change both `apiVersion`s to
# admissionregistration.k8s.io/v1beta1, and enable that API and the feature gate
# MutatingAdmissionPolicy.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: lws-keep-extensions
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [leaderworkersets]}
    - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [disaggregatedsets]}
  matchConditions:
  # The controller copies these fields from the role, and would undo any other value.
  - name: not-a-child
    expression: >-
      request.kind.kind == 'DisaggregatedSet'
      || !('disaggregatedset.x-k8s.io/name' in object.metadata.?labels.orValue({}))
  # The controller only stores its state, and that write must not change the spec.
  - name: not-the-controller
    expression: request.?options.?fieldManager.orValue('') != 'lws'
  - name: not-opted-out
    expression: >-
      object.metadata.?labels[?'leaderworkerset.sigs.k8s.io/keep-extensions'].orValue('') != 'false'
  - name: has-a-live-spec
    expression: has(object.spec) && !has(object.metadata.deletionTimestamp)
  variables:
  # The policies of a LeaderWorkerSet or role that has none. Edit them to suit your cluster.
  - name: defaults
    expression: >-
      {
        'disruptionPolicy': dyn({'maxUnavailable': 1}),
        'failurePolicy': dyn({'nodeLost': {}})
      }
  - name: extensions
    expression: >-
      [
        'capacityPolicy',
        'disruptionPolicy',
        'failurePolicy',
        'maxConcurrentSliceUpdates',
        'minReadySeconds',
        'progressDeadlineSeconds',
        'revisionHistoryLimit'
      ]
  # The spec whose fields are kept. These kubectl commands remove a field only on purpose.
  - name: stored
    expression: >-
      oldObject == null
      || request.?options.?fieldManager.orValue('')
        in ['kubectl-client-side-apply', 'kubectl-edit', 'kubectl-lws', 'kubectl-patch']
      ? dyn({}) : oldObject.?spec.orValue({})
  # The spec of the set, and those of its roles. `runsGroups` is false for a DisaggregatedSet's.
  - name: specs
    expression: >-
      [{
        'path': dyn('/spec/'),
        'sent': dyn(object.spec),
        'stored': dyn(variables.stored),
        'runsGroups': dyn(request.kind.kind == 'LeaderWorkerSet')
      }] + object.spec.?roles.orValue([]).transformList(index, role, has(role.name) && has(role.spec), {
        'path': dyn('/spec/roles/' + string(index) + '/spec/'),
        'sent': dyn(role.spec),
        'stored': dyn(variables.stored.?roles.orValue([])
          .filter(old, old.name == role.name)[?0].?spec.orValue({})),
        'runsGroups': dyn(true)
      })
  # The fields to add, as a map from JSON pointer to value.
  - name: missing
    expression: >-
      variables.specs.transformMapEntry(i, spec,
        (variables.extensions + (spec.runsGroups ? ['placementPolicy'] : [])).transformMapEntry(j, field,
          !(field in spec.sent)
            && (field in spec.stored || (spec.runsGroups && field in variables.defaults)),
          {string(spec.path) + field: field in spec.stored ? spec.stored[field] : variables.defaults[field]}
        )
      )
  # The fields of a DisaggregatedSet's `scalingPolicy` that v1.0.0 lacks, with their defaults.
  - name: scalingDefaults
    expression: >-
      {'scaleUpDuringRollout': dyn('Deferred'), 'subRoleScaleDelaySeconds': dyn(2)}
  - name: sentScaling
    expression: dyn(object.spec.?scalingPolicy.orValue({}))
  - name: storedScaling
    expression: dyn(variables.stored.?scalingPolicy.orValue({}))
  # The API server fills in those defaults before admission, so an omitted field looks like one that
  # was reset. A client that knows only upstream's fields sends no extension either.
  - name: omitsScaling
    expression: >-
      !has(object.spec.scalingPolicy)
      || (variables.scalingDefaults.all(field, preset,
            !(field in variables.sentScaling) || variables.sentScaling[field] == preset)
          && !variables.specs.exists(spec, variables.extensions.exists(field, field in spec.sent)))
  # The stored values to put back, by the name of their field.
  - name: missingScaling
    expression: >-
      variables.scalingDefaults.transformMap(field, preset,
        field in variables.storedScaling && variables.storedScaling[field] != preset
          && variables.omitsScaling,
        variables.storedScaling[field]
      )
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        variables.missing.transformList(path, value, JSONPatch{op: 'add', path: path, value: value})
        + (size(variables.missingScaling) > 0 && !has(object.spec.scalingPolicy)
          ? [JSONPatch{op: 'add', path: '/spec/scalingPolicy', value: {}}] : [])
        + variables.missingScaling.transformList(field, value,
          JSONPatch{op: 'add', path: '/spec/scalingPolicy/' + field, value: value})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: lws-keep-extensions
spec:
  policyName: lws-keep-extensions
  matchResources:
    namespaceSelector:
      matchLabels:
        leaderworkerset.sigs.k8s.io/keep-extensions: "true"
