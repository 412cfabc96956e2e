/* migration.c: see migration.h. */
#include "src/server/replication/migration.h"

#include <ev.h>

#include "base/memory.h"
#include "base/number.h"
#include "resp/parse_reply.h"
#include "src/server/replication/migrate_link.h"
#include "src/server/state/submission.h"

enum phase {
    PHASE_BEGINS,
    PHASE_READING,  /* the keys are asked for */
    PHASE_SENDING,  /* the link is sending them */
    PHASE_DELETING, /* the log is asked to */
    PHASE_OVER,     /* the answer is there */
};

struct moved_key {
    struct bytes name;
    bool is_sent;    /* in this round */
    bool is_refused; /* the other side does not take it */
    bool is_there;   /* the other side has it from an earlier round */
};

struct migration {
    struct migration *next;
    struct server *server;
    struct ev_async watcher; /* for the next step, outside of the replica's work */
    bool is_released;        /* its client no longer waits */
    struct submission *own;  /* the dialog with this node */
    struct migrate_link *link;
    enum phase phase;
    struct buffer heard; /* by `own`, since it was last asked */
    size_t counted_bytes;
    uint32_t counted, awaited; /* answers to that */

    struct migration_wish wish; /* its spans are of `kept` */
    struct buffer kept;
    struct moved_key *keys;
    uint32_t preludes; /* answers before those to RESTORE */
    bool has_sent;
    uint64_t began_us;
    struct buffer answer; /* as a line of RESP without its end */
};

/* --- the end ------------------------------------------------------------------------------------
 */

static void destroy(struct migration *migration) {
    struct migration **at = &migration->server->migrations;
    while (*at != migration)
        at = &(*at)->next;
    *at = migration->next;
    migrate_link_destroy(migration->link);
    ev_async_stop(migration->server->loop, &migration->watcher);
    buffer_clear(&migration->heard);
    buffer_clear(&migration->kept);
    buffer_clear(&migration->answer);
    memory_release(migration->keys);
    memory_release(migration);
}

static void close_own(struct migration *migration) {
    submission_cancel(migration->own);
    migration->own = NULL;
}

/* `text`: with its first byte, + or -. */
static void end(struct migration *migration, struct bytes text) {
    if (migration->answer.size == 0) buffer_append_bytes(&migration->answer, text);
    buffer_append_byte(&migration->answer, 0);
    migration->phase = PHASE_OVER;
    close_own(migration);
    if (migration->is_released) destroy(migration);
}

static void end_with(struct migration *migration, const char *text) {
    end(migration, bytes_of_text(text));
}

/* The first complaint counts; what went well goes on. */
static void note_complaint(struct migration *migration, struct bytes line) {
    if (migration->answer.size > 0) return;
    buffer_append_format(&migration->answer, "-ERR Target instance replied with error: %.*s",
                         (int)line.size - 1, line.data + 1);
}

/* --- asking -------------------------------------------------------------------------------------
 */

static void write_argument(struct buffer *out, struct bytes argument) {
    buffer_append_format(out, "$%zu\r\n", argument.size);
    buffer_append_bytes(out, argument);
    buffer_append(out, "\r\n", 2);
}

static void write_command(struct buffer *out, const char *name, const struct bytes *arguments,
                          uint32_t count) {
    buffer_append_format(out, "*%u\r\n", count + 1);
    write_argument(out, bytes_of_text(name));
    for (uint32_t i = 0; i < count; i++)
        write_argument(out, arguments[i]);
}

static void ask_self(struct migration *migration, struct buffer *request, uint32_t answers) {
    migration->heard.size = migration->counted_bytes = 0;
    migration->counted = 0;
    migration->awaited = answers;
    submission_send(migration->own, buffer_bytes(request));
    buffer_clear(request);
}

/* WATCH comes first: so the log deletes what is read now, or nothing. */
static void read_keys(struct migration *migration) {
    struct buffer request = {0};
    struct bytes *names = memory_allocate(migration->wish.key_count * sizeof(*names));
    for (uint32_t i = 0; i < migration->wish.key_count; i++)
        names[i] = migration->keys[i].name;
    write_command(&request, "watch", names, migration->wish.key_count);
    for (uint32_t i = 0; i < migration->wish.key_count; i++) {
        write_command(&request, "pttl", &names[i], 1);
        write_command(&request, "dump", &names[i], 1);
    }
    memory_release(names);
    migration->phase = PHASE_READING;
    ask_self(migration, &request, 1 + 2 * migration->wish.key_count);
}

static void delete_keys(struct migration *migration) {
    struct buffer request = {0};
    struct bytes *names = memory_allocate(migration->wish.key_count * sizeof(*names));
    uint32_t count = 0;
    for (uint32_t i = 0; i < migration->wish.key_count; i++)
        if (migration->keys[i].is_sent) names[count++] = migration->keys[i].name;
    write_command(&request, "multi", NULL, 0);
    write_command(&request, "del", names, count);
    write_command(&request, "exec", NULL, 0);
    memory_release(names);
    migration->phase = PHASE_DELETING;
    ask_self(migration, &request, 3);
}

/* --- sending ------------------------------------------------------------------------------------
 */

static void step_soon(void *context) {
    struct migration *migration = context;
    ev_async_send(migration->server->loop, &migration->watcher);
}

static void write_prelude(struct migration *migration, struct buffer *request) {
    char number[NUMBER_TEXT_MAX];
    struct bytes words[] = {migration->wish.user, migration->wish.password};
    bool has_user = migration->wish.has_user;
    migration->preludes = 0;
    if (migration->wish.has_password) {
        write_command(request, "AUTH", has_user ? words : words + 1, has_user ? 2 : 1);
        migration->preludes++;
    }
    struct bytes db = bytes_of(number, number_print_i64(number, migration->wish.db));
    write_command(request, "SELECT", &db, 1);
    migration->preludes++;
}

static void write_restore(const struct migration *migration, struct buffer *request,
                          const struct moved_key *key, int64_t ttl_ms, struct bytes dump) {
    char number[NUMBER_TEXT_MAX];
    if (ttl_ms < 0) ttl_ms = 0; /* it never expires */
    struct bytes words[] = {key->name, bytes_of(number, number_print_i64(number, ttl_ms)), dump,
                            BYTES("REPLACE")};
    bool replaces = migration->wish.replaces || key->is_there;
    write_command(request, "RESTORE", words, replaces ? 4 : 3);
}

/* Takes the next answer off; NULL at the end. The caller destroys it. */
static struct reply_value *next_answer(struct bytes *rest) {
    struct reply_value *value = NULL;
    size_t consumed;
    if (parse_reply(*rest, &value, &consumed) != REPLY_DONE) return NULL;
    *rest = bytes_slice(*rest, consumed, SIZE_MAX);
    return value;
}

/* True if it was one, which is the answer then. NULL: this node has ended the session. */
static bool ends_with_error(struct migration *migration, const struct reply_value *value) {
    if (value != NULL && value->type != REPLY_ERROR) return false;
    struct bytes text = value == NULL ? BYTES("IOERR this node has not answered") : value->text;
    migration->answer.size = 0;
    buffer_append_format(&migration->answer, "-%.*s", (int)text.size, text.data);
    return true;
}

/* Of what was heard: the keys that are there, and the end of those that are no more. False after an
 * error. */
static bool write_restores(struct migration *migration, struct buffer *request, uint32_t *count) {
    struct bytes rest = buffer_bytes(&migration->heard);
    struct reply_value *watched = next_answer(&rest);
    bool failed = ends_with_error(migration, watched);
    reply_value_destroy(watched);
    for (uint32_t i = 0; i < migration->wish.key_count && !failed; i++) {
        struct moved_key *key = &migration->keys[i];
        struct reply_value *ttl = next_answer(&rest), *dump = next_answer(&rest);
        failed = ends_with_error(migration, ttl) || ends_with_error(migration, dump);
        bool is_here = !failed && dump->type == REPLY_BULK;
        key->is_sent = !failed && !key->is_refused && (is_here || key->is_there);
        if (key->is_sent && is_here)
            write_restore(migration, request, key, ttl->integer, dump->text);
        else if (key->is_sent)
            write_command(request, "DEL", &key->name, 1);
        *count += key->is_sent;
        reply_value_destroy(ttl);
        reply_value_destroy(dump);
    }
    return !failed;
}

static void send_keys(struct migration *migration) {
    uint32_t count = 0;
    bool is_first = !migration->has_sent;
    migration->has_sent = true;
    struct migrate_link_errand errand = {.host = migration->wish.host,
                                         .port = (uint16_t)migration->wish.port,
                                         .timeout_ms = migration->wish.timeout_ms};
    write_prelude(migration, &errand.request);
    errand.first_size = errand.request.size;
    errand.first_answers = migration->preludes;
    bool is_read = write_restores(migration, &errand.request, &count);
    buffer_clear(&migration->heard);
    if (!is_read || count == 0) {
        buffer_clear(&errand.request);
        end_with(migration, is_first ? "+NOKEY" : "+OK");
        return;
    }
    errand.answers = migration->preludes + count;
    migration->phase = PHASE_SENDING;
    migration->link = migrate_link_send(migration->server->loop, &errand, step_soon, migration);
}

/* --- what the other side says -------------------------------------------------------------------
 */

static bool take_line(struct bytes *rest, struct bytes *line) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, '\n', rest->size);
    if (end == NULL) return false;
    size_t size = (size_t)(end - rest->data);
    *line = bytes_slice(*rest, 0, size > 0 && end[-1] == '\r' ? size - 1 : size);
    *rest = bytes_slice(*rest, size + 1, SIZE_MAX);
    return true;
}

/* Leaves is_sent with those that the other side has as they were read; returns how many these are.
 */
static uint32_t judge_answers(struct migration *migration, struct bytes answers) {
    struct bytes line;
    uint32_t arrived = 0;
    for (uint32_t i = 0; i < migration->preludes; i++) {
        bool is_refused = take_line(&answers, &line) && line.size > 0 && line.data[0] == '-';
        if (is_refused) note_complaint(migration, line);
    }
    for (uint32_t i = 0; i < migration->wish.key_count; i++) {
        struct moved_key *key = &migration->keys[i];
        if (!key->is_sent) continue;
        bool has_answer = take_line(&answers, &line) && line.size > 0;
        key->is_refused = has_answer && line.data[0] == '-';
        if (key->is_refused) note_complaint(migration, line);
        key->is_sent = has_answer && !key->is_refused;
        if (key->is_sent) key->is_there = line.data[0] == '+'; /* DEL answers with a number */
        arrived += key->is_sent;
    }
    return arrived;
}

static void note_failure(struct migration *migration, enum migrate_link_outcome outcome) {
    static const char *const texts[] = {
        [MIGRATE_LINK_NOT_FOUND] = "-IOERR error or timeout connecting to the client",
        [MIGRATE_LINK_NOT_WRITTEN] = "-IOERR error or timeout writing to target instance",
        [MIGRATE_LINK_NOT_READ] = "-IOERR error or timeout reading from target instance",
    };
    if (outcome == MIGRATE_LINK_ANSWERED || migration->answer.size > 0) return;
    buffer_append_bytes(&migration->answer, bytes_of_text(texts[outcome]));
}

static void take_outcome(struct migration *migration) {
    note_failure(migration, migrate_link_outcome(migration->link));
    uint32_t arrived = judge_answers(migration, migrate_link_answers(migration->link));
    migrate_link_destroy(migration->link);
    migration->link = NULL;
    if (arrived == 0 || migration->wish.copies)
        end_with(migration, "+OK");
    else
        delete_keys(migration);
}

/* Whoever has changed a key meanwhile has the last word: it is sent again, over what was sent. */
static void take_deletion(struct migration *migration) {
    struct bytes rest = buffer_bytes(&migration->heard);
    bool was_touched = false, failed = false;
    for (uint32_t i = 0; i < 3 && !failed; i++) {
        struct reply_value *value = next_answer(&rest);
        failed = ends_with_error(migration, value);
        was_touched = !failed && value->type == REPLY_NULL_ARRAY;
        reply_value_destroy(value);
    }
    uint64_t spent_us = clock_us() - migration->began_us;
    if (was_touched && spent_us < (uint64_t)migration->wish.timeout_ms * 1000) {
        read_keys(migration);
        return;
    }
    end_with(migration, was_touched ? "-IOERR error or timeout writing to target instance" : "+OK");
}

static void receive(void *context, struct bytes replies) {
    struct migration *migration = context;
    struct buffer *heard = &migration->heard;
    buffer_append_bytes(heard, replies);
    struct bytes rest = bytes_slice(buffer_bytes(heard), migration->counted_bytes, SIZE_MAX);
    for (struct reply_value *value; (value = next_answer(&rest)) != NULL; migration->counted++)
        reply_value_destroy(value);
    migration->counted_bytes = heard->size - rest.size;
    if (migration->counted >= migration->awaited ||
        submission_ending(migration->own) != SESSION_STAYS)
        step_soon(migration);
}

static void begin(struct migration *migration) {
    migration->own =
        server_open_dialog(migration->server, migration->wish.own_db, receive, migration);
    if (migration->wish.is_standalone) submission_make_standalone(migration->own);
    read_keys(migration);
}

static void on_step(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)events;
    struct migration *migration = watcher->data;
    switch (migration->phase) {
    case PHASE_BEGINS:
        begin(migration);
        break;
    case PHASE_READING:
        send_keys(migration);
        break;
    case PHASE_SENDING:
        take_outcome(migration);
        break;
    case PHASE_DELETING:
        take_deletion(migration);
        break;
    case PHASE_OVER:
        break;
    }
}

/* --- for the command ----------------------------------------------------------------------------
 */

static struct bytes keep(struct buffer *kept, struct bytes bytes) {
    size_t at = kept->size;
    buffer_append_bytes(kept, bytes);
    return bytes_of(kept->data + at, bytes.size);
}

static void keep_wish(struct migration *migration, const struct migration_wish *wish) {
    struct buffer *kept = &migration->kept;
    size_t size = 1 + wish->host.size + wish->user.size + wish->password.size;
    for (uint32_t i = 0; i < wish->key_count; i++)
        size += wish->keys[i].size;
    (void)buffer_reserve(kept, size); /* It does not move any more. */
    migration->wish = *wish;
    migration->wish.host = keep(kept, wish->host);
    migration->wish.user = keep(kept, wish->user);
    migration->wish.password = keep(kept, wish->password);
    migration->wish.keys = NULL;
    migration->keys = memory_allocate_zeroed(wish->key_count * sizeof(*migration->keys));
    for (uint32_t i = 0; i < wish->key_count; i++)
        migration->keys[i].name = keep(kept, wish->keys[i]);
}

struct migration *migration_begin(struct server *server, const struct migration_wish *wish) {
    CHECK(wish->key_count > 0);
    struct migration *migration = memory_allocate_zeroed(sizeof(*migration));
    keep_wish(migration, wish);
    migration->server = server;
    migration->began_us = clock_us();
    ev_async_init(&migration->watcher, on_step);
    migration->watcher.data = migration;
    ev_async_start(server->loop, &migration->watcher);
    migration->next = server->migrations;
    server->migrations = migration;
    step_soon(migration);
    return migration;
}

const char *migration_answer(const struct migration *migration) {
    return migration->phase == PHASE_OVER ? migration->answer.data : NULL;
}

void migration_release(struct migration *migration) {
    migration->is_released = true;
    if (migration->phase == PHASE_OVER) destroy(migration);
}

void migrations_clear(struct server *server) {
    while (server->migrations != NULL) {
        close_own(server->migrations);
        destroy(server->migrations);
    }
}
