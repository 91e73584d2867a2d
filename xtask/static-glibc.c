// Linked into the static Linux binaries by `build-release.sh`.
//
// A static glibc loads the modules that /etc/nsswitch.conf names, such as `myhostname`. They belong
// to the host's glibc, and crash the program if that has another version. So use only the modules
// that are built in since glibc 2.34, as a static kubectl does.
// Test: `release_plugin_resolves_names_whatever_the_host_configures`.

#include <nss.h>

__attribute__((constructor)) static void use_built_in_name_services(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
}
