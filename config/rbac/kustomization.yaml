apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
# The manager.
- service_account.yaml
- role.yaml
- role_binding.yaml
- proxy_role.yaml
- proxy_role_binding.yaml
- leader_election_role.yaml
- leader_election_role_binding.yaml
- certificates_role.yaml
- certificates_role_binding.yaml
- metrics_reader.yaml
- metrics_reader_binding.yaml
# User roles, aggregated into the built-in ClusterRoles admin, edit and view.
- leaderworkerset_admin_role.yaml
- leaderworkerset_editor_role.yaml
- leaderworkerset_viewer_role.yaml
- disaggregatedset_admin_role.yaml
- disaggregatedset_editor_role.yaml
- disaggregatedset_viewer_role.yaml
