/* machine.h: a machine of another kind for this test's process and the servers that it starts:
 * with a network, names and system calls of its own. What this user may not change skips the test.
 * The real machine stays as it is. */
#pragma once

/* A network that reaches nobody: the loopback, and this address, as if others knew it. */
extern const char machine_address[];
void machine_own_network(void);

/* What /etc/hosts says: lines of an address and names. */
void machine_own_names(const char *hosts);

/* Other names are asked of a name server that never answers; on a network of its own. Returns its
 * socket, from which the questions can be read. */
int machine_silent_name_server(void);

/* No more sockets of this family, as under systemd's RestrictAddressFamilies or on a kernel
 * without it. */
void machine_deny_family(int family);

/* Of its own network: a file below /proc/sys/net. */
void machine_set(const char *path, const char *value);
