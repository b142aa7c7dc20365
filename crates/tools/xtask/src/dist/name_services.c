// Linked into the static command. Cargo does not watch this file: after a change, touch the command's main.rs.
//
// A static glibc still loads the modules that /etc/nsswitch.conf names, and with them the C library of the
// machine. That crashes with systemd's `myhostname`, even if both libraries have the same version. Since
// glibc 2.34, `files` and `dns` are built in.

#include <nss.h>

// An earlier glibc would also ignore the packed relocations of the command, and crash at its start.
#if !__GLIBC_PREREQ(2, 36)
#error "a static smrcloud needs glibc 2.36 or later; build it on a newer distribution"
#endif

__attribute__((constructor)) static void use_builtin_name_services(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
}
