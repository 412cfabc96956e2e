/* login_log.c: see login_log.h. */
#include "src/server/monitor/login_log.h"

#include <stdio.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/server/client/client.h"
#include "storages/core/acl/users.h"

enum { ADDRESSES = 64 };

struct failed_logins {
    char from[CLIENT_ADDRESS_SIZE]; /* without the port */
    uint64_t told_us, untold;       /* 0: nothing was told yet; how many came since */
};

struct login_log {
    /* The last one is for all addresses that the others have no room for. */
    struct failed_logins of[ADDRESSES + 1];
};

static const uint64_t between_us = 10 * 1000 * 1000;

struct login_log *login_log_create(void) {
    return memory_allocate_zeroed(sizeof(struct login_log));
}

void login_log_destroy(struct login_log *log) {
    memory_release(log);
}

/* The place of this address; a new one takes that of one that was quiet for long enough. */
static struct failed_logins *find(struct login_log *log, const char *from, uint64_t now_us) {
    struct failed_logins *free = &log->of[ADDRESSES];
    for (uint32_t i = 0; i < ADDRESSES; i++) {
        struct failed_logins *failed = &log->of[i];
        if (strcmp(failed->from, from) == 0) return failed;
        bool is_quiet = failed->untold == 0 && now_us - failed->told_us >= between_us;
        if (failed->told_us == 0 || is_quiet) free = failed;
    }
    bool is_shared = free == &log->of[ADDRESSES];
    if (!is_shared) *free = (struct failed_logins){0};
    snprintf(free->from, sizeof(free->from), "%s", is_shared ? "other addresses" : from);
    return free;
}

static void tell_one(const struct server *server, const char *from, struct bytes user) {
    bool is_known = bytes_equal(user, BYTES("default")) ||
                    storages_find_user(replica_storages(server->replica), user) != NULL;
    struct buffer name = {0};
    if (is_known)
        config_print_quoted(&name, user);
    else
        buffer_append_format(&name, "a user that does not exist");
    log_line(&server->log, LOG_LEVEL_NOTICE, "Failed login from %s as %.*s", from, (int)name.size,
             name.data);
    buffer_clear(&name);
}

void login_log_note(struct server *server, const struct client *client, struct bytes user) {
    char address[CLIENT_ADDRESS_SIZE];
    client_peer_address(client, address);
    login_log_note_address(server, address, user);
}

void login_log_note_address(struct server *server, const char *address, struct bytes user) {
    char from[CLIENT_ADDRESS_SIZE];
    uint64_t now_us = clock_us();
    snprintf(from, sizeof(from), "%s", address);
    *strrchr(from, ':') = '\0';
    struct failed_logins *failed = find(server->login_log, from, now_us);
    bool is_told = failed->told_us != 0 && now_us - failed->told_us < between_us;
    if (is_told || failed->untold > 0) {
        failed->untold++; /* login_log_cron() tells */
        return;
    }
    failed->told_us = now_us;
    tell_one(server, failed->from, user);
}

void login_log_cron(struct server *server) {
    uint64_t now_us = clock_us();
    for (uint32_t i = 0; i <= ADDRESSES; i++) {
        struct failed_logins *failed = &server->login_log->of[i];
        if (failed->untold == 0 || now_us - failed->told_us < between_us) continue;
        log_line(&server->log, LOG_LEVEL_NOTICE, "Failed logins from %s: %llu more", failed->from,
                 (unsigned long long)failed->untold);
        failed->untold = 0;
        failed->told_us = now_us;
    }
}
