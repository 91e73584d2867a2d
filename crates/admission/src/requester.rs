//! Distinguishes the requests of the lws controllers from those of other clients.

use lws_api::names::{FIELD_MANAGER, PATCH_FIELD_MANAGER};

/// The field manager that is assumed when another user claims the field manager of an lws
/// controller.
const OTHER_CLIENT: &str = "other-client";

/// Returns the field manager `named` in a request, or `other-client` if a `user` other than the lws
/// manager poses as an lws controller.
///
/// Checking only the user would not identify a controller, because a manager outside the cluster
/// can share its credentials with kubectl.
pub fn field_manager<'a>(named: &'a str, user: &str, manager_user: &str) -> &'a str {
    if is_controller(named) && !is_manager(user, manager_user) {
        return OTHER_CLIENT;
    }
    named
}

/// Returns whether a field manager, already verified by [`field_manager`], is that of an lws
/// controller.
pub(super) fn is_controller(field_manager: &str) -> bool {
    [FIELD_MANAGER, PATCH_FIELD_MANAGER].contains(&field_manager)
}

/// Returns whether `user` is the lws manager. Every ServiceAccount of the manager's namespace
/// counts, because upstream's controller can still be running there while lws takes over from it.
pub fn is_manager(user: &str, manager_user: &str) -> bool {
    match service_account_namespace(manager_user) {
        Some(namespace) => service_account_namespace(user) == Some(namespace),
        None => user == manager_user,
    }
}

fn service_account_namespace(user: &str) -> Option<&str> {
    user.strip_prefix("system:serviceaccount:")?
        .split(':')
        .next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_manager_can_name_the_field_managers_of_the_controllers() {
        let in_cluster = "system:serviceaccount:lws-system:manager";
        for (user, manager, is_accepted) in [
            (in_cluster, in_cluster, true),
            ("system:serviceaccount:lws-system:old", in_cluster, true),
            ("system:serviceaccount:tenant:manager", in_cluster, false),
            ("jo", in_cluster, false),
            ("jo", "jo", true),
            ("kim", "jo", false),
        ] {
            for named in [FIELD_MANAGER, PATCH_FIELD_MANAGER] {
                let expected = if is_accepted { named } else { OTHER_CLIENT };
                assert_eq!(field_manager(named, user, manager), expected, "{user}");
            }
            for named in ["", "kubectl-edit"] {
                assert_eq!(field_manager(named, user, manager), named);
            }
        }
    }
}
