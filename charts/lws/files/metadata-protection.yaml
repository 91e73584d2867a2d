# The controllers trust the labels and annotations under their two prefixes. A user who could write
# them could add a pod to a group, or reset its restart count. `cargo xtask manifests` copies this
# file into the Helm chart.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metadata-protection
spec:
  failurePolicy: Fail
  # There is no selector, because a request can add or remove the labels that it would select by.
  # The API server replaces this field as a whole. Its defaults are written out, because a
  # server-side apply would otherwise conflict with an earlier client-side apply.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      scope: "*"
      resources: [bindings, pods, pods/*, services, services/*]
    - apiGroups: [apps]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      scope: "*"
      resources: [controllerrevisions, controllerrevisions/*, deployments, deployments/*, replicasets, replicasets/*, statefulsets, statefulsets/*]
    - apiGroups: [leaderworkerset.x-k8s.io, disaggregatedset.x-k8s.io, resource.nvidia.com]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      scope: "*"
      resources:
      - computedomains
      - computedomains/*
      - disaggregatedsetrolescalers
      - disaggregatedsetrolescalers/*
      - disaggregatedsets
      - disaggregatedsets/*
      - leaderworkersets
      - leaderworkersets/*
    - apiGroups: [scheduling.k8s.io, scheduling.volcano.sh]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      scope: "*"
      resources: [podgroups, podgroups/*, workloads, workloads/*]
  variables:
  # The users that copy protected metadata from one object to another.
  - name: podControllerUsernames
    expression: '["system:serviceaccount:kube-system:statefulset-controller","system:serviceaccount:kube-system:replicaset-controller"]'
  - name: deploymentControllerUsernames
    expression: '["system:serviceaccount:kube-system:deployment-controller"]'
  - name: statefulSetControllerUsernames
    expression: '["system:serviceaccount:kube-system:statefulset-controller"]'
  - name: bindingAnnotationUsernames
    expression: '["system:kube-scheduler","system:serviceaccount:volcano-system:volcano-scheduler"]'
  # The annotations that anyone may write.
  - name: userAnnotations
    expression: |-
      ['disaggregatedset.x-k8s.io/auto-compute-domain',
      'disaggregatedset.x-k8s.io/paused',
      'leaderworkerset.sigs.k8s.io/auto-compute-domain',
      'leaderworkerset.sigs.k8s.io/compute-domain-containers',
      'leaderworkerset.sigs.k8s.io/exclusive-topology',
      'leaderworkerset.sigs.k8s.io/experimental-recreate-group-after-start',
      'leaderworkerset.sigs.k8s.io/freeze',
      'leaderworkerset.sigs.k8s.io/overrides',
      'leaderworkerset.sigs.k8s.io/paused',
      'leaderworkerset.sigs.k8s.io/recover',
      'leaderworkerset.sigs.k8s.io/skip-template-dry-run',
      'leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology',
      'leaderworkerset.sigs.k8s.io/undone-version']
  # The annotations that the mutating webhook adds to a set, under the name of the requester.
  - name: webhookAnnotations
    expression: |-
      ['disaggregatedset.x-k8s.io/compute-domain-requested',
      'leaderworkerset.sigs.k8s.io/group-identity',
      'leaderworkerset.sigs.k8s.io/pod-termination-policy']
  # For example, `pods` or `pods/binding`.
  - name: resource
    expression: |-
      request.resource.resource + (request.?subResource.orValue('') == '' ? '' : '/' + request.subResource)
  - name: created
    expression: "request.operation == 'CREATE' ? variables.resource : ''"
  - name: isSet
    expression: variables.resource in ['leaderworkersets', 'disaggregatedsets']
  # For the new and the old object, a map from each place that can have metadata to its owner.
  - name: places
    expression: |-
      [object, oldObject].map(o, o == null ? dyn({}) :
        variables.resource in ['deployments', 'replicasets', 'statefulsets'] ?
          dyn({'self': dyn(o), 'template': dyn(o.?spec.?template.orValue({}))}) :
        variables.resource == 'controllerrevisions' ?
          dyn({'self': dyn(o), 'template': dyn(o.?data.?spec.?template.orValue({}))}) :
        variables.resource == 'leaderworkersets' ?
          dyn({'self': dyn(o),
            'leader': dyn(o.?spec.?leaderWorkerTemplate.?leaderTemplate.orValue({})),
            'worker': dyn(o.?spec.?leaderWorkerTemplate.?workerTemplate.orValue({}))}) :
        variables.resource == 'disaggregatedsets' ?
          dyn(([dyn({'self': dyn(o)})] + o.?spec.?roles.orValue([]).map(r, dyn({
            r.name + '/role': dyn(r),
            r.name + '/leader': dyn(r.?spec.?leaderWorkerTemplate.?leaderTemplate.orValue({})),
            r.name + '/worker': dyn(r.?spec.?leaderWorkerTemplate.?workerTemplate.orValue({}))})))
            .transformMapEntry(index, entries, entries)) :
        dyn({'self': dyn(o)}))
  # For the new and the old object, the protected entries of each place that has any.
  - name: labels
    expression: |-
      variables.places.map(places, places
        .transformMap(place, owner, owner.?metadata.?labels.orValue({}))
        .transformMap(place, all, type(all) == map, all.transformMap(key, value,
          key.startsWith('leaderworkerset.sigs.k8s.io/') || key.startsWith('disaggregatedset.x-k8s.io/'),
          value))
        .transformMap(place, protected, protected.size() > 0, protected))
  - name: annotations
    expression: |-
      variables.places.map(places, places
        .transformMap(place, owner, owner.?metadata.?annotations.orValue({}))
        .transformMap(place, all, type(all) == map, all.transformMap(key, value,
          (key.startsWith('leaderworkerset.sigs.k8s.io/') || key.startsWith('disaggregatedset.x-k8s.io/'))
            && !(key in variables.userAnnotations)
            && !(variables.isSet && place == 'self' && key in variables.webhookAnnotations),
          value))
        .transformMap(place, protected, protected.size() > 0, protected))
  - name: isCopyOfTemplate
    expression: |-
      (variables.created == 'pods' && request.userInfo.username in variables.podControllerUsernames) ||
      (variables.created == 'replicasets' && request.userInfo.username in variables.deploymentControllerUsernames) ||
      (variables.created == 'controllerrevisions' && request.userInfo.username in variables.statefulSetControllerUsernames)
  # A Deployment's annotations are copied to its ReplicaSet, and Volcano copies those of a pod to its
  # Binding.
  - name: isCopyOfAnnotations
    expression: |-
      (variables.created in ['bindings', 'pods/binding'] && request.userInfo.username in variables.bindingAnnotationUsernames) ||
      (variables.resource == 'replicasets' && request.userInfo.username in variables.deploymentControllerUsernames &&
        variables.annotations[0].?template.orValue({}) == variables.annotations[1].?template.orValue({}))
  # This is a request to the authorizer, so the validations read it last.
  - name: mayManageMetadata
    expression: authorizer.group('leaderworkerset.x-k8s.io').resource('leaderworkersets').check('manage-metadata').allowed()
  validations:
  - expression: variables.isCopyOfTemplate || variables.labels[0] == variables.labels[1] || variables.mayManageMetadata
    reason: Forbidden
    messageExpression: >-
      'only controllers may write labels under leaderworkerset.sigs.k8s.io/ and
      disaggregatedset.x-k8s.io/, also in templates; leave these unset or unchanged, or get the verb
      manage-metadata on leaderworkersets:' +
      variables.labels[0].transformList(place, entries, entries.transformList(key, value,
      variables.labels[1][?place][?key] != optional.of(value), ' ' + string(key)).join('')).join('') +
      variables.labels[1].transformList(place, entries, entries.transformList(key, value,
      !variables.labels[0][?place][?key].hasValue(), ' ' + string(key)).join('')).join('')
  - expression: |-
      variables.isCopyOfTemplate || variables.annotations[0] == variables.annotations[1] ||
      variables.isCopyOfAnnotations || variables.mayManageMetadata
    reason: Forbidden
    messageExpression: >-
      'only controllers may write their annotations under leaderworkerset.sigs.k8s.io/ and
      disaggregatedset.x-k8s.io/, also in templates; leave these unset or unchanged, or get the verb
      manage-metadata on leaderworkersets:' +
      variables.annotations[0].transformList(place, entries, entries.transformList(key, value,
      variables.annotations[1][?place][?key] != optional.of(value), ' ' + string(key)).join('')).join('') +
      variables.annotations[1].transformList(place, entries, entries.transformList(key, value,
      !variables.annotations[0][?place][?key].hasValue(), ' ' + string(key)).join('')).join('')
  # The StatefulSet controller creates pods from a revision, and reads a key such as `Labels` as the
  # real field. The rules above would miss it.
  - expression: |-
      variables.created != 'controllerrevisions' || variables.isCopyOfTemplate ||
      {'spec': dyn(object.?data.orValue({})),
       'template': dyn(object.?data.?spec.orValue({})),
       'metadata': dyn(object.?data.?spec.?template.orValue({})),
       'labels': dyn(object.?data.?spec.?template.?metadata.orValue({})),
       'annotations': dyn(object.?data.?spec.?template.?metadata.orValue({}))
      }.all(field, parent, type(parent) != map ||
        parent.all(key, key == field || !key.matches('(?i)^' + field + '$')))
    reason: Forbidden
    message: the keys on the path data.spec.template.metadata of a ControllerRevision must be in lower case
