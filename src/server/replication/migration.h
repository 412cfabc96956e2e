/* migration.h: keys go to another server, and are gone here afterwards (MIGRATE).
 *
 * The server reads and deletes them as a client would, through a session of its own: WATCH, DUMP,
 * and, once the other side has them, DEL within MULTI. So a key that was changed meanwhile stays,
 * and is sent again. What was begun goes on when its client has gone. */
#pragma once

#include "base/bytes.h"

struct server;
struct session;

struct migration_wish { /* spans are copied */
    struct bytes host, user, password;
    bool has_user, has_password, copies, replaces;
    uint8_t own_db;
    int64_t port, db, timeout_ms;
    const struct bytes *keys;
    uint32_t key_count;
};

struct migration; /* Opaque. */

/* Of this client, who has none under way. */
void migration_begin(struct server *server, const struct session *client,
                     const struct migration_wish *wish);
/* What this client has begun; NULL: nothing. */
struct migration *migration_of(struct server *server, const struct session *client);
/* A line of RESP without its end; NULL: there is none yet. */
const char *migration_answer(const struct migration *migration);
/* Its answer was taken. */
void migration_end(struct migration *migration);

/* Something was answered to this session of the server's own; false if it is none of these. */
bool migrations_hear(struct server *server, struct session *session);
/* The client does not wait any more. */
void migrations_forget(struct server *server, const struct session *client);
/* The server ends. */
void migrations_clear(struct server *server);
