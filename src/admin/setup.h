/* setup.h: the set-up directory that hamok-init writes. It has common.conf, a file USER-password
 * for each user, and a folder HOST with the first hamok.conf of each machine. That file's
 * `cluster` line says which shard the machine belongs to. */
#pragma once

#include "src/admin/core/view.h"

/* Where a folder's hamok.conf is on its machine. */
#define PACKAGE_CONFIG "/etc/hamok/hamok.conf"

/* Fills `machines` with the addresses of the first folders' nodes, and returns their number. */
size_t setup_list_machines(const char *setup, struct address machines[static URL_HOSTS_MAX]);
/* The text of the machine's hamok.conf. Empty if it has no folder. */
struct bytes setup_read_copy(const char *setup, const char *host);
bool setup_is_witness(const char *setup, const char *host);
bool setup_has_tls(const char *setup);
/* NULL if the set-up has no such password. */
const char *setup_user_password(const char *setup, const char *user);
const char *setup_witness_password(const char *setup, const char *host);
/* A node of the view that the folder's `cluster` line names, or NULL. */
const struct node *setup_find_peer(const char *setup, const struct view *view, const char *host);
/* Sets `outdated_copy` of the nodes whose hamok.conf has an old password, secret or list of nodes.
 */
void setup_find_outdated(const char *setup, struct view *view);

/* Ends the program unless it can write the set-up, and understands its files. It may be NULL. */
void setup_check_writable(const char *setup);
/* Sets a directive in common.conf, and in the hamok.conf of each machine that it concerns. */
void setup_set(const char *setup, const char *name, const char *value, bool skips_witnesses);
/* Removes it from all of these files, and from those of removed machines. */
void setup_unset(const char *setup, const char *name);
/* A machine's hamok.conf as a text for config_edit.h, and its replacement. */
struct bytes setup_read_lines(const char *setup, const char *host);
void setup_write_copy(const char *setup, const char *host, struct bytes text);
/* Replaces the user's passwords in common.conf and in the files of each data node. Returns NULL, or
 * a file that should have a line for the user, but has none. */
const char *setup_set_password(const char *setup, const char *user, const char *password) MUST_USE;
/* Replaces or adds a directive in that file, or without a host in common.conf, if the file exists.
 */
void setup_set_line(const char *setup, const char *host, const char *name, const char *value);
/* Replaces the nodes in agent.conf, if the set-up has one. Returns whether that has changed it. */
bool setup_set_agent_nodes(const char *setup, const char *list);
/* Moves the machine's folder, if it has one, to removed_machines. It is never deleted, because it
 * may have the last copy of the users' rules. */
void setup_set_aside(const char *setup, const char *host);
/* The same for the machines of the address's shard, except those that have a node of the view. */
void setup_set_shard_aside(const char *setup, const struct view *view,
                           const struct address *address);
/* Takes the users out of a data node's hamok.conf, after saving that file in removed_machines. */
void setup_drop_users(const char *setup, const char *host);
