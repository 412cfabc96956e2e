/* migrate_commands.c: MIGRATE: its arguments, and its client who waits. */
#include "base/memory.h"
#include "base/number.h"
#include "src/replica/state/task.h"
#include "src/server/commands/commands.h"
#include "src/server/replication/migration.h"

enum { FIRST_OPTION = 6 };

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool parse_option(struct command_call *call, uint32_t *at, struct migration_wish *wish) {
    uint32_t more = call->count - *at - 1;
    if (command_option(call, *at, "copy")) {
        wish->copies = true;
    } else if (command_option(call, *at, "replace")) {
        wish->replaces = true;
    } else if (command_option(call, *at, "auth") && more >= 1) {
        wish->has_password = true;
        wish->password = call->args[*at + 1];
        *at += 1;
    } else if (command_option(call, *at, "auth2") && more >= 2) {
        wish->has_user = wish->has_password = true;
        wish->user = call->args[*at + 1];
        wish->password = call->args[*at + 2];
        *at += 2;
    } else if (command_option(call, *at, "keys")) {
        if (call->args[3].size > 0)
            return refuse(call, "ERR When using MIGRATE KEYS option, the key argument must be set "
                                "to the empty string");
        wish->keys = call->args + *at + 1;
        wish->key_count = more;
        *at = call->count;
    } else {
        return refuse(call, REPLY_SYNTAX_ERROR);
    }
    return true;
}

static bool parse(struct command_call *call, struct migration_wish *wish) {
    for (uint32_t at = FIRST_OPTION; at < call->count; at++)
        if (!parse_option(call, &at, wish)) return false;
    if (!command_integer(call, 5, &wish->timeout_ms) || !command_integer(call, 4, &wish->db))
        return false;
    if (wish->timeout_ms <= 0) wish->timeout_ms = 1000;
    /* Redis takes what C makes of it, which then nobody listens to. */
    if (!number_parse_i64(call->args[2], &wish->port)) wish->port = 0;
    if (wish->port >= 1 && wish->port <= UINT16_MAX) return true;
    return refuse(call, "IOERR error or timeout writing to target instance");
}

struct migrate_task {
    struct task task;
    struct migration *migration;
};

static bool poll_migrate(struct task *task, struct command_call *call) {
    const char *answer = migration_answer(((struct migrate_task *)task)->migration);
    if (answer == NULL) return false;
    if (answer[0] == '-')
        reply_error(call->reply, answer + 1);
    else
        reply_simple(call->reply, answer + 1);
    return true;
}

static void release_migrate(struct task *task) {
    migration_release(((struct migrate_task *)task)->migration);
    task_free(task);
}

static void run_migrate(struct command_call *call) {
    if (call->in_group) {
        reply_error(call->reply, "ERR MIGRATE is not allowed in a transaction");
        return;
    }
    struct migration_wish wish = {.host = call->args[1],
                                  .keys = call->args + 3,
                                  .key_count = 1,
                                  .own_db = call->db,
                                  .is_standalone = call_session(call)->is_standalone};
    if (!parse(call, &wish)) return;
    if (wish.key_count == 0) {
        reply_simple(call->reply, "NOKEY");
        return;
    }
    struct migrate_task *migrate = memory_allocate(sizeof(*migrate));
    *migrate = (struct migrate_task){.task = {.poll = poll_migrate, .release = release_migrate},
                                     .migration = migration_begin(call_server(call), &wish)};
    task_start(call, &migrate->task);
}

static const struct command commands[] = {
    {.id = 850,
     .name = "migrate",
     .run = run_migrate,
     .arity = -6,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = COMMAND_WRITE | COMMAND_MOVABLEKEYS,
     .keys = {.first = 3,
              .last = 3,
              .step = 1,
              .all_behind = "KEYS",
              .list_from = 6,
              .valued = "AUTH AUTH2 AUTH2"},
     .key_flags = "RW ACCESS DELETE;KEYS@-2 RW ACCESS DELETE INCOMPLETE",
     .categories = "keyspace dangerous",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "2.6.0",
     .complexity = "That of DUMP for each key, plus the wait for the target",
     .summary = "Send keys to another server, and delete them here unless COPY is given",
     .arguments = "s:host i:port o:key_or_empty_string(k:key#0 t:empty_string=\"\") "
                  "i:destination-db i:timeout t:copy=COPY@3.0.0? t:replace=REPLACE@3.0.0? "
                  "o:authentication?(s:password=AUTH@4.0.7? "
                  "b:username_password=AUTH2@6.0.0?(s:username s:password)) k:key#1=KEYS@3.0.6?*"},
};

const struct command_family *migrate_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
