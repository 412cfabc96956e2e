/* source.c: see source.h. */
#include "storages/snapshot/source.h"

#include "base/number.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/generic/enabled_modules.h"
#include "storages/snapshot/live_load.h"

enum {
    REPLY_BYTES_MAX = 4096, /* replies are kept only for the text of an error */
    SHOWN_BYTES_MAX = 64,
};

/* Redis's defaults. A node that gets a replica renews the stream with its own settings. */
static const struct effects_timing usual_timing = {.ttl_ms = 3600 * 1000, .ping_ms = 10 * 1000};

static void set_id(struct source_state *source, struct bytes id) {
    CHECK(id.size == 0 || id.size == SOURCE_ID_SIZE);
    memset(source->id, 0, sizeof(source->id));
    if (id.size > 0) memcpy(source->id, id.data, id.size);
}

static void set_link_down(struct storages *storages) {
    if (storages->source.is_linked) storages->source.down_ms = storages->now_ms;
    storages->source.is_linked = false;
}

/* Half a data set must never become visible. */
static void drop_partial_load(struct storages *storages) {
    if (storages->source.phase != SOURCE_LOADING) return;
    live_load_drop(storages);
    storages->source.is_incomplete = storages->level >= LEVEL_OF_RESTORE;
    set_id(&storages->source, (struct bytes){0});
    storages->source.offset = storages->source.source_offset = 0;
}

/* --- starting and ending ---------------------------------------------------------------------- */

/* Keeps the position, and forgets the link. */
static void begin_following(struct storages *storages, struct source_address address) {
    struct source_state *source = &storages->source;
    CHECK(source_host_is_valid(address.host));
    drop_partial_load(storages);
    set_link_down(storages);
    source->generation++;
    memset(source->host, 0, sizeof(source->host));
    memcpy(source->host, address.host.data, address.host.size);
    source->port = address.port;
    source->is_only_copy = false;
    source_set_error(source, (struct bytes){0});
    effects_end(storages_effects(storages));
    waiters_unblock_all(storages->waiters, "UNBLOCKED force unblock from blocking operation, "
                                           "instance state changed (master -> replica?)");
    storages_mix_digest(storages, source_state_digest(source, 0));
}

bool source_has_address(const struct source_state *source, struct source_address address) {
    return source_is_followed(source) && source->port == address.port &&
           bytes_equal_ignoring_case(bytes_of_text(source->host), address.host);
}

void source_follow(struct storages *storages, struct source_address address, bool discards) {
    struct source_state *source = &storages->source;
    /* The source may have lost its data while the following was stopped. */
    bool resumes = !discards && !source->is_only_copy && source_has_address(source, address);
    begin_following(storages, address);
    if (discards) set_id(source, (struct bytes){0});
    source->phase = source->id[0] == '\0' ? SOURCE_CONNECTING : SOURCE_STREAMING;
    source->may_replace = !resumes;
}

void source_hand_over(struct storages *storages, const struct source_handover *handover) {
    struct source_state *source = &storages->source;
    const struct effects_state *effects = storages_effects_state(storages);
    CHECK(source->phase == SOURCE_NONE && effects->is_on);
    set_id(source, bytes_of_text(effects->id));
    source->offset = source->source_offset = effects->offset;
    source->db = effects->db < 0 ? 0 : (uint8_t)effects->db;
    source->may_replace = handover->is_forced;
    source->is_redis_8 = handover->is_redis_8;
    source->is_valkey = handover->is_valkey;
    begin_following(storages, handover->address);
    source->phase = SOURCE_HANDING_OVER;
}

void source_begin_ending(struct storages *storages) {
    CHECK(storages->source.phase == SOURCE_STREAMING);
    storages->source.phase = SOURCE_ENDING;
    storages_mix_digest(storages, SOURCE_ENDING);
}

static void continue_stream(struct storages *storages, uint64_t seed) {
    const struct source_state *source = &storages->source;
    struct effects_ancestor ancestor = {.id = bytes_of_text(source->id), .offset = source->offset};
    effects_begin(storages_effects(storages), seed, usual_timing, &ancestor);
}

void source_begin_takeover(struct storages *storages, uint64_t seed) {
    CHECK(storages->source.phase == SOURCE_STREAMING);
    storages->source.phase = SOURCE_TAKING_OVER;
    set_link_down(storages);
    continue_stream(storages, seed);
    /* The acknowledgement proves that the source has become a replica. */
    effects_emit_keepalive(storages_effects(storages), EFFECTS_GETACK);
}

void source_end(struct storages *storages, uint64_t seed, struct bytes error) {
    struct source_state *source = &storages->source;
    CHECK(source_is_followed(source));
    drop_partial_load(storages);
    if (source->id[0] != '\0' && source->phase != SOURCE_TAKING_OVER)
        continue_stream(storages, seed);
    *source = (struct source_state){.generation = source->generation + 1};
    source_set_error(source, error);
    storages_mix_digest(storages, source->generation);
}

void source_stop(struct storages *storages, enum source_stop kind, struct bytes error) {
    struct source_state *source = &storages->source;
    CHECK(source_is_followed(source));
    source_set_error(source, error);
    drop_partial_load(storages);
    set_link_down(storages);
    effects_end(storages_effects(storages));
    if (kind == SOURCE_STOP_BROKEN) set_id(source, (struct bytes){0});
    source->is_only_copy = kind == SOURCE_STOP_ONLY_COPY;
    source->phase = SOURCE_STOPPED;
}

/* --- the full sync ---------------------------------------------------------------------------- */

void source_begin_sync(struct storages *storages, const struct source_sync *sync) {
    struct source_state *source = &storages->source;
    CHECK(source_is_followed(source) && source->phase != SOURCE_LOADING);
    live_load_begin(storages, 0); /* Only the source expires keys. */
    set_link_down(storages);
    set_id(source, sync->id);
    source_set_error(source, (struct bytes){0});
    source->phase = SOURCE_LOADING;
    source->offset = source->source_offset = sync->offset;
    source->loaded_bytes = 0;
    source->total_bytes = sync->total_bytes;
    source->heard_ms = storages->now_ms;
}

/* These become part of the replicated state. Below LEVEL_OF_FOREIGN_FILES there is no remedy. */
static const char *const remedies[] = {
    [RDB_REMEDY_NONE] = "",
    [RDB_REMEDY_DROP_MODULES] = ": delete it on the source, or import a dump converted with "
                                "--drop-modules (see docs/start/migrate-from-redis.md)",
    [RDB_REMEDY_RELAX_VERSION] = ": to try it anyway, set rdb-version-check relaxed and repeat "
                                 "REPLICAOF (see docs/start/migrate-from-redis.md)",
    [RDB_REMEDY_SAVE_AGAIN] = ": to keep time series of Redis Stack 7.2 or older, upgrade the "
                              "source to Redis 8 (see docs/start/migrate-from-redis.md)",
    [RDB_REMEDY_SAVE_PLAIN] =
        ": for a plain one, run CONFIG SET rdbcompression yes on the source, and repeat REPLICAOF",
    [RDB_REMEDY_DELETE_KEY] = (": " RDB_DELETE_KEY_TEXT ". To continue, repeat REPLICAOF"),
    [RDB_REMEDY_AVOID_OPCODE] = (": " RDB_AVOID_OPCODE_TEXT ". To continue, repeat REPLICAOF"),
};

static void stop_loading(struct storages *storages) {
    struct buffer text = {0};
    buffer_append_format(&text, "cannot load the source's RDB file: %s%s",
                         rdb_reader_error(storages->source_reader),
                         remedies[rdb_reader_remedy(storages->source_reader)]);
    source_stop(storages, SOURCE_STOP_BROKEN, buffer_bytes(&text));
    buffer_clear(&text);
}

void source_load(struct storages *storages, struct bytes piece) {
    CHECK(storages->source.phase == SOURCE_LOADING);
    enum error error = live_load_feed(storages, piece);
    storages->source.loaded_bytes += piece.size;
    if (error != ERROR_NONE) stop_loading(storages);
}

/* A source that is itself a replica continues its stream without a SELECT. */
static uint8_t stream_database(const struct rdb_reader *reader) {
    struct bytes text;
    uint64_t db;
    bool is_given = rdb_reader_find_pair(reader, BYTES("repl-stream-db"), &text) &&
                    number_parse_u64(text, &db) && db < STORAGES_DATABASES_MAX;
    return is_given ? (uint8_t)db : 0;
}

void source_finish_sync(struct storages *storages) {
    struct source_state *source = &storages->source;
    CHECK(source->phase == SOURCE_LOADING);
    if (rdb_reader_end(storages->source_reader) != ERROR_NONE) {
        stop_loading(storages);
        return;
    }
    source->is_redis_8 = rdb_reader_writer_is_newer(storages->source_reader, storages->level);
    source->is_valkey = storages->level >= LEVEL_OF_VALKEY_GROUPS &&
                        rdb_reader_writer_is_valkey(storages->source_reader);
    if (source->may_replace) live_load_adopt_replies(storages);
    source->db = stream_database(storages->source_reader);
    source->total_bytes = source->loaded_bytes;
    source->phase = SOURCE_STREAMING;
    source->is_linked = true;
    source->may_replace = false;
    source->is_incomplete = false;
    storages->source_skipped_modules =
        rdb_reader_statistics(storages->source_reader).skipped_modules;
    live_load_finish(storages);
    live_load_wake_readers(storages);
}

void source_abort_sync(struct storages *storages, struct bytes error) {
    CHECK(storages->source.phase == SOURCE_LOADING);
    drop_partial_load(storages);
    storages->source.phase = SOURCE_CONNECTING;
    source_set_error(&storages->source, error);
}

struct module_names source_take_skipped_modules(struct storages *storages) {
    struct module_names names = storages->source_skipped_modules;
    storages->source_skipped_modules = (struct module_names){0};
    return names;
}

/* --- the stream ------------------------------------------------------------------------------- */

void source_note_linked(struct storages *storages, struct bytes id) {
    struct source_state *source = &storages->source;
    CHECK(source->id[0] != '\0' && source->phase != SOURCE_LOADING);
    effects_end(storages_effects(storages)); /* A takeover has failed. */
    if (source->phase != SOURCE_ENDING) source->phase = SOURCE_STREAMING;
    set_id(source, id);
    source_set_error(source, (struct bytes){0});
    source->source_offset = source->offset;
    source->heard_ms = storages->now_ms;
    source->is_linked = true;
    source->may_replace = false;
}

void source_note_unlinked(struct storages *storages, struct bytes error) {
    CHECK(source_is_followed(&storages->source));
    set_link_down(storages);
    if (error.size > 0) source_set_error(&storages->source, error);
}

void source_note_heard(struct storages *storages, uint64_t source_offset) {
    storages->source.heard_ms = storages->now_ms;
    source_note_offset(storages, source_offset);
}

void source_note_offset(struct storages *storages, uint64_t source_offset) {
    struct source_state *source = &storages->source;
    bool is_unknown =
        source->source_offset == SOURCE_OFFSET_UNKNOWN && storages->level >= LEVEL_OF_SOURCE_LAG;
    if (is_unknown || source_offset > source->source_offset) source->source_offset = source_offset;
}

/* Scripts lack COMMAND_WRITE. A budget could cut them short, and Redis sends their effects. */
bool source_may_send(const struct command *command, uint32_t count, uint32_t level) {
    bool is_replicated = (command->flags & COMMAND_WRITE) != 0
                             ? strncmp(command->name, "raft|", 5) != 0
                             : strcmp(command->name, "publish") == 0 ||
                                   strcmp(command->name, "spublish") == 0 ||
                                   strcmp(command->name, "pfcount") == 0;
    return is_replicated && command->place == COMMAND_LOG && command->run != NULL &&
           level_has_command(level, command) && command_arity_fits(command, count);
}

static void include_named_database(const struct command_call *call, uint32_t at) {
    uint64_t db;
    if (at < call->count && number_parse_u64(call->args[at], &db) && db < STORAGES_DATABASES_MAX)
        storages_include_database(call->storages, (uint8_t)db);
}

/* The source may have more databases than this cluster was configured with. */
static void include_databases(const struct command_call *call) {
    storages_include_database(call->storages, call->db);
    uint16_t id = call->command->id;
    if (id == COMMAND_ID_SWAPDB) include_named_database(call, 1);
    if (id == COMMAND_ID_SWAPDB || id == COMMAND_ID_MOVE) include_named_database(call, 2);
    for (uint32_t at = 3; id == COMMAND_ID_COPY && at < call->count; at++)
        if (command_option(call, at, "db")) include_named_database(call, at + 1);
}

/* Some commands accept other arguments, or record other times, from Redis 7.2 on. The Lua engine
 * is rebuilt whenever it sees the setting change, so FUNCTION keeps the cluster's. */
static void run_as_on_source(struct command_call *call) {
    struct storages *storages = call->storages;
    int64_t own = storages->settings.redis_compatibility;
    int64_t wanted = storages->source.is_redis_8 ? COMPATIBILITY_REDIS_8 : COMPATIBILITY_REDIS_7_0;
    if (wanted != own && strcmp(call->command->group, "scripting") != 0)
        storages->settings.redis_compatibility = wanted;
    storages->runs_valkey = storages->source.is_valkey;
    storages_run_from_source(call);
    storages->runs_valkey = false;
    storages->settings.redis_compatibility = own;
}

void source_describe_command(struct buffer *out, const struct bytes *args, uint32_t count) {
    for (uint32_t i = 0; i < count && i < 2; i++) {
        if (i > 0) buffer_append_byte(out, ' ');
        source_append_printable(out, args[i], SHOWN_BYTES_MAX);
    }
}

/* A source sends RESTORE with the payload that it got, whose type or version may be unknown. */
static const char *remedy_for_reply(const struct storages *storages, struct bytes reply) {
    if (storages->level < LEVEL_OF_NEWER_DUMPS) return "";
    if (bytes_equal(reply, BYTES("-" REPLY_BAD_PAYLOAD "\r\n")))
        return ": delete that key on the source or store it as an ordinary type, and repeat "
               "REPLICAOF";
    bool is_newer = bytes_equal(reply, BYTES("-" REPLY_PAYLOAD_VERSION "\r\n"));
    return remedies[is_newer ? RDB_REMEDY_RELAX_VERSION : RDB_REMEDY_NONE];
}

static void stop_at_error(const struct command_call *call, struct bytes reply) {
    bool is_line = reply.size >= 3 && reply.data[0] == '-';
    struct buffer text = {0};
    buffer_append_bytes(&text, BYTES("the source's command failed: "));
    source_describe_command(&text, call->args, call->count);
    buffer_append_bytes(&text, BYTES(": "));
    buffer_append_bytes(&text, is_line ? bytes_slice(reply, 1, reply.size - 3)
                                       : BYTES("its reply contains an error"));
    buffer_append_format(&text, "%s", remedy_for_reply(call->storages, reply));
    source_stop(call->storages, SOURCE_STOP_BROKEN, buffer_bytes(&text));
    buffer_clear(&text);
}

bool source_run(struct command_call *call, struct buffer *scratch) {
    struct reply reply = {.out = scratch, .protocol = 2, .limit_bytes = REPLY_BYTES_MAX};
    scratch->size = 0;
    call->reply = &reply;
    include_databases(call);
    if (call->command->module != 0) storages_need_modules(call->storages, call->command->module);
    run_as_on_source(call);
    call->reply = NULL;
    if (LIKELY(reply.errors == 0)) return true;
    stop_at_error(call, buffer_bytes(scratch));
    return false;
}

void source_advance(struct storages *storages, uint64_t offset, uint8_t db) {
    storages->source.offset = offset;
    storages->source.db = db;
}

void source_expire_wrongly(struct storages *storages) {
    enum source_phase phase = storages->source.phase;
    storages->source.phase = SOURCE_NONE;
    (void)storages_expire(storages, UINT32_MAX);
    storages->source.phase = phase;
}
