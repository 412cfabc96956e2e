/* migration.h: keys go to another server, and are gone here afterwards (MIGRATE).
 *
 * The server reads and deletes them as a client would, through a session of its own: WATCH, DUMP,
 * and, once the other side has them, DEL within MULTI. So a key that was changed meanwhile stays,
 * and is sent again. What was begun goes on when its client has gone. */
#pragma once

#include "base/bytes.h"

struct server;

struct migration_wish { /* spans are copied */
    struct bytes host, user, password;
    bool has_user, has_password, copies, replaces;
    uint8_t own_db;
    bool is_standalone; /* its client */
    int64_t port, db, timeout_ms;
    const struct bytes *keys;
    uint32_t key_count;
};

struct migration; /* Opaque. */

struct migration *migration_begin(struct server *server, const struct migration_wish *wish);
/* A line of RESP without its end; NULL: there is none yet. */
const char *migration_answer(const struct migration *migration);
/* The caller no longer waits. An unfinished migration goes on, and frees itself when it ends. */
void migration_release(struct migration *migration);

/* Ends the unfinished migrations when the server closes. Requires that all are released. */
void migrations_clear(struct server *server);
