/* acl_log.h: what this node's clients were refused for their rights, and who could not log in: ACL
 * LOG. What happens again within a minute is counted, not told anew. */
#pragma once

#include "base/bytes.h"

struct acl_log;
struct command_call;
struct replica_forbidden;
struct session;

struct acl_log *acl_log_create(void);
void acl_log_destroy(struct acl_log *log); /* NULL is allowed. */
/* The replica's question's answer (replica_config.forbidden). */
void acl_log_forbidden(struct session *session, const struct replica_forbidden *forbidden);
/* Somebody did not come in, by this command. */
void acl_log_wrong_login(struct session *session, struct bytes command, struct bytes user);
/* A certificate names nobody who may log in. */
void acl_log_wrong_certificate(struct session *session, struct bytes user);
void acl_log_run(struct command_call *call); /* ACL LOG [count | RESET] */
