image:
  manager: {repository: example.com/upstream, tag: v1}
gangSchedulingManagement: {}
