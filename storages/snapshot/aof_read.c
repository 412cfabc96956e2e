/* aof_read.c: see aof_read.h. */
#include "storages/snapshot/aof_read.h"

#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "resp/request.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/generic/enabled_modules.h"
#include "storages/generic/settings_commands.h"
#include "storages/snapshot/aof_rewrite.h"

enum { REPLY_BYTES_MAX = 4096 }; /* replies are kept only for the text of an error */

struct aof_reader {
    struct storages *storages;
    const struct command_registry *registry;
    struct rdb_reader *rdb; /* while the file's RDB part is read */
    struct buffer input;    /* what is not run yet */
    size_t at;              /* in input: the command that comes next */
    uint64_t offset;        /* in the file, of the input's beginning */
    bool has_begun;         /* the present file */
    struct request_parser parser;
    struct buffer group;  /* commands between MULTI and EXEC: offset, count, then the arguments */
    uint64_t group_begin; /* where in the file */
    bool in_group;
    struct buffer reply;
    uint8_t db;
    bool is_of_valkey;
    bool is_relaxed;
    int64_t moment_ms; /* the last that a command of streams told */
    struct aof_statistics statistics;
    char error[512];
};

struct aof_reader *aof_reader_create(struct storages *storages,
                                     const struct command_registry *registry) {
    struct aof_reader *reader = memory_allocate_zeroed(sizeof(*reader));
    reader->storages = storages;
    reader->registry = registry;
    return reader;
}

void aof_reader_destroy(struct aof_reader *reader) {
    if (reader == NULL) return;
    rdb_reader_destroy(reader->rdb);
    request_clear(&reader->parser);
    buffer_clear(&reader->input);
    buffer_clear(&reader->group);
    buffer_clear(&reader->reply);
    memory_release(reader);
}

void aof_reader_relax_version_check(struct aof_reader *reader) {
    reader->is_relaxed = true;
}

enum rdb_remedy aof_reader_remedy(const struct aof_reader *reader) {
    return reader->rdb == NULL ? RDB_REMEDY_NONE : rdb_reader_remedy(reader->rdb);
}

const char *aof_reader_error(const struct aof_reader *reader) {
    return reader->error;
}

struct aof_statistics aof_reader_statistics(const struct aof_reader *reader) {
    return reader->statistics;
}

static bool fail(struct aof_reader *reader, const char *what, struct bytes name) {
    snprintf(reader->error, sizeof(reader->error), "byte %llu: %s%.*s",
             (unsigned long long)reader->offset + reader->at, what,
             (int)(name.size < 64 ? name.size : 64), name.data == NULL ? "" : name.data);
    return false;
}

/* A command and its offset in the file. */
struct logged_command {
    struct bytes *args;
    uint32_t count;
    uint64_t offset;
};

static int shown_size(struct bytes text, size_t max) {
    return (int)(text.size < max ? text.size : max);
}

/* Names the command and its first argument, which usually is its key. */
static bool fail_command(struct aof_reader *reader, const struct logged_command *logged,
                         struct bytes reason) {
    struct bytes name = logged->args[0], first = logged->count > 1 ? logged->args[1] : BYTES("");
    snprintf(reader->error, sizeof(reader->error), "byte %llu: %.*s%s%.*s failed: %.*s",
             (unsigned long long)logged->offset, shown_size(name, 64), name.data,
             logged->count > 1 ? " " : "", shown_size(first, 64), first.data,
             shown_size(reason, 256), reason.data);
    for (char *at = reader->error; *at != '\0'; at++)
        if (*at < ' ' || *at > '~') *at = '?'; /* it becomes one line of the server log */
    return false;
}

/* --- running ---------------------------------------------------------------------------------- */

/* Commands of streams tell when an entry was given to somebody. Nothing of theirs expires, so for
 * them it is then; the same for every node that reads the file. */
static int64_t moment_of(struct aof_reader *reader, const struct command *command,
                         const struct bytes *args, uint32_t count) {
    if (strcmp(command->group, "stream") != 0) return 0;
    bool tells = strcmp(command->name, "xclaim") == 0; /* an entry may have a field "time" */
    for (uint32_t i = 5; tells && i + 1 < count; i++)
        if (bytes_equal_ignoring_case(args[i], BYTES("TIME")))
            (void)number_parse_i64(args[i + 1], &reader->moment_ms);
    return reader->moment_ms;
}

/* The text of the last command's error reply. */
static struct bytes last_error(const struct aof_reader *reader) {
    struct bytes reply = buffer_bytes(&reader->reply);
    if (reply.size < 3 || reply.data[0] != '-') return BYTES("its reply contains an error");
    return bytes_slice(reply, 1, reply.size - 3);
}

static bool starts_with(struct bytes text, struct bytes prefix) {
    return bytes_equal(bytes_slice(text, 0, prefix.size), prefix);
}

/* Whether Redis may have logged the command although it returned this error there too. */
static bool may_have_failed_in_redis(const struct command *command, struct bytes error) {
    return (command->flags & COMMAND_SCRIPTED) != 0 && !starts_with(error, BYTES("NOSCRIPT ")) &&
           !starts_with(error, BYTES("ERR the script was stopped"));
}

/* Redis has admitted the command. Its own proto-max-bulk-len is unknown here, and it does not limit
 * the memory of scripts. Some stream commands have other effects in Redis 8. */
static void run_as_in_redis(const struct aof_reader *reader, struct command_call *call) {
    struct storages_settings *settings = storages_settings(call->storages);
    int64_t limit = settings->proto_max_bulk_len, lua_memory = settings->lua_memory;
    settings->proto_max_bulk_len = INT64_MAX;
    settings->lua_memory = LUA_MEMORY_MAX;
    if (reader->statistics.has_newer_base) settings->redis_compatibility = COMPATIBILITY_REDIS_8;
    settings->rdb_version_is_relaxed = reader->is_relaxed;
    call->storages->runs_valkey = reader->is_of_valkey;
    storages_run(call);
    call->storages->runs_valkey = false;
    settings->rdb_version_is_relaxed = 0;
    settings->redis_compatibility = COMPATIBILITY_REDIS_7_0;
    settings->proto_max_bulk_len = limit;
    settings->lua_memory = lua_memory;
}

/* Redis 6.2 and older log a TTL as it was given in scripts and in RESTORE. The file does not record
 * when the TTL began, so it is counted from 1970, and the key would expire as soon as we serve. */
static bool has_set_ttl(const struct command_call *call, int64_t earliest_before_ms) {
    static const int64_t year_2001_ms = 978307200000;
    int64_t earliest_ms = storages_next_deadline_ms(call->storages);
    if (earliest_ms >= earliest_before_ms || earliest_ms >= year_2001_ms) return false;
    return (call->command->flags & COMMAND_SCRIPTED) != 0 ||
           starts_with(bytes_of_text(call->command->name), BYTES("restore"));
}

static void note_payload_version(struct aof_reader *reader, const struct command_call *call) {
    struct bytes name = bytes_of_text(call->command->name);
    bool is_of_key = starts_with(name, BYTES("restore"));
    if (!is_of_key && !bytes_equal(name, BYTES("function|restore"))) return;
    unsigned version = dump_version(call->args[is_of_key ? 3 : 2]);
    if (rdb_version_is_unknown(version)) reader->statistics.unknown_version = version;
}

static bool run(struct aof_reader *reader, struct logged_command *logged) {
    logged->count = aof_rewrite(logged->args, logged->count);
    const struct bytes *args = logged->args;
    uint32_t count = logged->count;
    struct reply reply = {.out = &reader->reply, .protocol = 2, .limit_bytes = REPLY_BYTES_MAX};
    reader->reply.size = 0;
    if (bytes_equal_ignoring_case(args[0], BYTES("SELECT"))) {
        int64_t db;
        bool good = count == 2 && number_parse_i64(args[1], &db) && db >= 0;
        if (!good || db >= STORAGES_DATABASES_MAX)
            return fail_command(reader, logged, BYTES("the database index is out of range"));
        reader->db = (uint8_t)db;
        return true;
    }
    /* Redis writes down what its clients called a command, or what it called it itself. */
    const struct command_registry *names = command_names(reader->registry);
    if (command_lookup(names, args, count) == NULL) names = reader->registry;
    if (command_lookup(names, args, count) == NULL)
        return fail_command(reader, logged, BYTES("this command is not supported"));
    const struct command *command = command_resolve(names, args, count, &reply);
    if (command == NULL) return fail_command(reader, logged, last_error(reader));
    if (command->place != COMMAND_LOG || starts_with(bytes_of_text(command->name), BYTES("raft|")))
        return fail_command(reader, logged, BYTES("Redis does not log this command"));
    struct command_call call = {
        .command = command,
        .storages = reader->storages,
        .args = args,
        .count = count,
        .db = reader->db,
        .reply = &reply,
        .now_ms = moment_of(reader, command, args, count),
        .seed = reader->statistics.commands,
        .in_group = true, /* so nobody waits */
        .is_imported = true,
        .registry = reader->registry,
    };
    call.present_ms = call.now_ms;
    int64_t earliest_ms = storages_next_deadline_ms(reader->storages);
    storages_need_modules(reader->storages, command->module);
    run_as_in_redis(reader, &call);
    if (has_set_ttl(&call, earliest_ms))
        return fail_command(reader, logged, BYTES("it sets a TTL whose start was not logged"));
    reader->statistics.commands += 1;
    note_payload_version(reader, &call);
    if (reply.errors == 0) return true;
    if (!may_have_failed_in_redis(command, last_error(reader)))
        return fail_command(reader, logged, last_error(reader));
    reader->statistics.failed_scripts += 1;
    return true;
}

static void end_unit(struct aof_reader *reader) {
    struct letter letter;
    storages_unit_end(reader->storages);
    while (outbox_take(storages_outbox(reader->storages), &letter))
        continue; /* nobody listens yet */
}

static void keep(struct aof_reader *reader, const struct bytes *args, uint32_t count) {
    buffer_append_u64(&reader->group, reader->offset + reader->at);
    buffer_append_u32(&reader->group, count);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_u64(&reader->group, args[i].size);
        buffer_append_bytes(&reader->group, args[i]);
    }
}

static bool run_group(struct aof_reader *reader) {
    bool good = true;
    const char *at = reader->group.data, *end = at + reader->group.size;
    while (good && at < end) {
        uint64_t offset = load_u64(at);
        uint32_t count = load_u32(at + sizeof(offset));
        struct bytes *args = memory_allocate(count * sizeof(*args));
        at += sizeof(offset) + sizeof(count);
        for (uint32_t i = 0; i < count; i++) {
            args[i] = bytes_of(at + sizeof(uint64_t), load_u64(at));
            at += sizeof(uint64_t) + args[i].size;
        }
        good = run(reader, &(struct logged_command){args, count, offset});
        memory_release(args);
    }
    reader->group.size = 0;
    reader->in_group = false;
    end_unit(reader);
    return good;
}

static bool take_command(struct aof_reader *reader, struct bytes *args, uint32_t count) {
    bool begins = bytes_equal_ignoring_case(args[0], BYTES("MULTI"));
    bool ends = bytes_equal_ignoring_case(args[0], BYTES("EXEC"));
    if (begins ? reader->in_group : ends && !reader->in_group)
        return fail(reader, "unexpected command: ", args[0]);
    if (begins) {
        reader->in_group = true;
        reader->group_begin = reader->offset + reader->at;
        return true;
    }
    if (ends) return run_group(reader);
    if (reader->in_group) {
        keep(reader, args, count);
        return true;
    }
    if (!run(reader, &(struct logged_command){args, count, reader->offset + reader->at}))
        return false;
    end_unit(reader);
    return true;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Whether a length line of the command at the start of `rest` ends with a bare LF. The parser looks
 * only for CR, so it takes such a command, and all that follow, for an incomplete one. */
static bool has_bare_line_feed(struct bytes rest) {
    while (rest.size > 0 && (rest.data[0] == '*' || rest.data[0] == '$')) {
        const char *end = memchr(rest.data, '\n', rest.size);
        if (end == NULL) return false;
        if (end[-1] != '\r') return true;
        size_t line_size = (size_t)(end + 1 - rest.data);
        uint64_t size;
        bool is_bulk =
            rest.data[0] == '$' && number_parse_u64(bytes_slice(rest, 1, line_size - 3), &size);
        rest = bytes_slice(rest, line_size, SIZE_MAX);
        if (is_bulk && (size > rest.size || rest.size - size < 2)) return false;
        if (is_bulk) rest = bytes_slice(rest, size + 2, SIZE_MAX);
    }
    return false;
}

static bool fail_for_line_ends(struct aof_reader *reader) {
    return fail(reader, "a line does not end with CRLF, as after a conversion of line ends",
                (struct bytes){0});
}

/* Runs all whole commands. */
static bool run_input(struct aof_reader *reader) {
    static const struct request_limits limits = {.bulk_max = INT64_MAX,
                                                 .args_max = REQUEST_ARGS_MAX};
    struct buffer *input = &reader->input;
    while (reader->at < input->size) {
        const char *data = input->data + reader->at;
        size_t size = input->size - reader->at;
        if (data[0] == '#') {
            const char *line_end = memchr(data, '\n', size);
            if (line_end == NULL) break;
            reader->at += (size_t)(line_end + 1 - data);
            continue;
        }
        if (data[0] != '*')
            return fail(reader, "expected the start of a command", (struct bytes){0});
        enum request_status status = request_parse(&reader->parser, &limits, data, size);
        if (status == REQUEST_NEED_MORE) break;
        if (status == REQUEST_ERROR && has_bare_line_feed(bytes_of(data, size)))
            return fail_for_line_ends(reader);
        if (status == REQUEST_ERROR) return fail(reader, "incomplete command", (struct bytes){0});
        if (!take_command(reader, reader->parser.args, reader->parser.count)) return false;
        reader->at += reader->parser.consumed;
    }
    buffer_consume(input, reader->at);
    reader->offset += reader->at;
    reader->at = 0;
    return true;
}

static bool fail_rdb(struct aof_reader *reader) {
    snprintf(reader->error, sizeof(reader->error), "%s", rdb_reader_error(reader->rdb));
    return false;
}

static bool feed_rdb(struct aof_reader *reader, struct bytes bytes) {
    if (rdb_reader_feed(reader->rdb, bytes) != ERROR_NONE) return fail_rdb(reader);
    if (!rdb_reader_is_complete(reader->rdb)) return true;
    reader->offset = rdb_reader_statistics(reader->rdb).bytes;
    reader->statistics.skipped_modules = rdb_reader_statistics(reader->rdb).skipped_modules;
    reader->statistics.unknown_version = rdb_reader_statistics(reader->rdb).unknown_version;
    storages_need_modules(reader->storages, rdb_reader_statistics(reader->rdb).modules);
    reader->statistics.has_newer_base = rdb_reader_is_of_redis_8(reader->rdb) ||
                                        rdb_reader_writer_is_newer(reader->rdb, LEVEL_NEWEST);
    reader->is_of_valkey = rdb_reader_writer_is_valkey(reader->rdb);
    buffer_append_bytes(&reader->input, rdb_reader_rest(reader->rdb));
    rdb_reader_destroy(reader->rdb);
    reader->rdb = NULL;
    return run_input(reader);
}

bool aof_reader_feed(struct aof_reader *reader, struct bytes bytes) {
    if (reader->rdb != NULL) return feed_rdb(reader, bytes);
    buffer_append_bytes(&reader->input, bytes);
    if (reader->has_begun) return run_input(reader);
    if (reader->input.size == 0) return true;
    reader->has_begun = true;
    /* MOVE, COPY, SWAPDB and scripts may name any database that Redis had. */
    storages_include_database(reader->storages, STORAGES_DATABASES_MAX - 1);
    /* An RDB part begins with REDIS or VALKEY; commands begin with * or #. */
    if (reader->input.data[0] != 'R' && reader->input.data[0] != 'V') return run_input(reader);
    reader->rdb = rdb_reader_create(&(struct rdb_read_options){.storages = reader->storages,
                                                               .mode = RDB_IMPORT,
                                                               .goes_on = true,
                                                               .is_relaxed = reader->is_relaxed});
    struct buffer begun = reader->input;
    reader->input = (struct buffer){0};
    bool good = feed_rdb(reader, buffer_bytes(&begun));
    buffer_clear(&begun);
    return good;
}

static void drop_unused_databases(struct storages *storages) {
    int64_t *databases = &storages->settings.databases;
    while (*databases > STORAGES_DATABASES_DEFAULT &&
           !storages_has_keys_from(storages, *databases - 1))
        (*databases)--;
}

bool aof_reader_end_file(struct aof_reader *reader, uint64_t *torn) {
    *torn = reader->input.size;
    if (reader->rdb != NULL && rdb_reader_end(reader->rdb) != ERROR_NONE) return fail_rdb(reader);
    if (has_bare_line_feed(buffer_bytes(&reader->input))) return fail_for_line_ends(reader);
    if (reader->in_group) *torn = reader->offset + reader->input.size - reader->group_begin;
    reader->input.size = reader->group.size = 0;
    reader->in_group = reader->has_begun = false;
    reader->offset = 0;
    reader->db = 0;
    drop_unused_databases(reader->storages);
    request_clear(&reader->parser);
    return true;
}

/* --- the manifest ----------------------------------------------------------------------------- */

/* The value behind this word; no data: there is none. */
static struct bytes value_of(const struct request_parser *line, const char *word) {
    for (uint32_t i = 0; i + 1 < line->count; i += 2)
        if (bytes_equal_ignoring_case(line->args[i], bytes_of_text(word))) return line->args[i + 1];
    return (struct bytes){0};
}

static const char *read_manifest_line(const struct request_parser *line, struct buffer *parts,
                                      int64_t *last_increment) {
    struct bytes name = value_of(line, "file"), type = value_of(line, "type");
    struct aof_part part = {0};
    int64_t sequence;
    if (name.size == 0 || type.size != 1 || !number_parse_i64(value_of(line, "seq"), &sequence))
        return "a line of the manifest lacks the file name, sequence number or type";
    if (type.data[0] == 'h') return NULL; /* history: about to be deleted */
    if (type.data[0] != 'b' && type.data[0] != 'i')
        return "a file in the manifest has an unknown type";
    if (name.size > AOF_NAME_MAX || memchr(name.data, '/', name.size) != NULL)
        return "a file name in the manifest is a path";
    if (type.data[0] == 'b' && parts->size > 0)
        return "the base file is not the first in the manifest";
    if (type.data[0] == 'i' && sequence <= *last_increment)
        return "the manifest repeats a file, or is out of order";
    if (type.data[0] == 'i') *last_increment = sequence;
    memcpy(part.name, name.data, name.size);
    buffer_append(parts, &part, sizeof(part));
    return NULL;
}

const char *aof_read_manifest(struct bytes manifest, struct buffer *parts) {
    static const struct request_limits limits = {.bulk_max = 0, .args_max = 64};
    const char *complaint = NULL;
    int64_t last_increment = INT64_MIN;
    while (manifest.size > 0 && complaint == NULL) {
        const char *end = memchr(manifest.data, '\n', manifest.size);
        if (end == NULL) {
            complaint = "the manifest ends in the middle of a line";
            break;
        }
        size_t size = (size_t)(end + 1 - manifest.data);
        struct request_parser line = {0};
        enum request_status status = REQUEST_NEED_MORE; /* a comment or a blank line */
        if (manifest.data[0] != '#') status = request_parse(&line, &limits, manifest.data, size);
        if (manifest.data[0] == '*' || status == REQUEST_ERROR)
            complaint = "a line of the manifest is malformed";
        else if (status == REQUEST_DONE)
            complaint = read_manifest_line(&line, parts, &last_increment);
        request_clear(&line);
        manifest = bytes_slice(manifest, size, SIZE_MAX);
    }
    if (complaint == NULL && parts->size == 0) complaint = "the manifest names no file";
    return complaint;
}
