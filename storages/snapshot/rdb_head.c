/* rdb_head.c: the AUX fields at the head of our files: all of the replicated state that is in no
 * database. See rdb_write.h for what they are, rdb_file.h for who asks. */
#include <stdio.h>

#include "base/memory.h"
#include "storages/cluster/shard_state.h"
#include "storages/emitter/emitter_internal.h"
#include "storages/generic/settings_commands.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "storages/keyspace/waiters.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/rdb/rdb_format.h"
#include "storages/snapshot/rdb_file.h"

enum { EMITTER_PIECE = 16 << 10 }; /* bytes */

struct rdb_head {
    const struct storages *storages;
    struct rdb_write_options options;
    uint32_t section, step; /* the present section, and how many of its steps are done */
    struct emitter_walk emitter;
    struct waiters_walk waiters;
    const struct script *script; /* the last one written */
    /* The output may borrow it until the next step, so a step fills it at most once. */
    struct buffer scratch;
};

static bool digest_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    output->file_digest = load_u64(bytes.data);
    return true;
}

static void begin_digest(struct rdb_output *output, uint64_t digest) {
    rdb_put_part(output, digest_part, bytes_of(&digest, sizeof(digest)), &(uint64_t){0});
}

void rdb_put_header(struct rdb_output *output, unsigned version) {
    char header[RDB_HEADER_SIZE + 1];
    int size = snprintf(header, sizeof(header),
                        version == RDB_VERSION_VALKEY ? "VALKEY%03u" : "REDIS%04u", version);
    CHECK(size == RDB_HEADER_SIZE);
    rdb_put_raw(output, header, RDB_HEADER_SIZE);
}

/* --- sections: each call is a step and tells whether it was the last -------------------------- */

/* Behind the fields that are looked for at the beginning of a file. */
static bool put_touches(struct rdb_head *head, struct rdb_output *output) {
    const struct watch_ring *touches = &head->storages->touches;
    if (touches->count == 0) return true;
    head->scratch.size = 0;
    watch_ring_save(touches, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_TOUCHES), buffer_bytes(&head->scratch));
    return true;
}

static bool put_users(struct rdb_head *head, struct rdb_output *output) {
    const struct users *users = &head->storages->users;
    if (users->changes == 0) return true;
    head->scratch.size = 0;
    users_save(users, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_USERS), buffer_bytes(&head->scratch));
    return true;
}

static bool put_source(struct rdb_head *head, struct rdb_output *output) {
    const struct source_state *source = &head->storages->source;
    if (source->generation == 0) return true;
    head->scratch.size = 0;
    source_state_save(source, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_SOURCE), buffer_bytes(&head->scratch));
    return true;
}

static bool put_shards(struct rdb_head *head, struct rdb_output *output) {
    if (head->storages->shards == NULL) return true;
    head->scratch.size = 0;
    shard_state_save(head->storages->shards, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_SHARDS), buffer_bytes(&head->scratch));
    return true;
}

static void put_pause(struct rdb_head *head, struct rdb_output *output, const struct pause *pause) {
    if (pause->count == 0) return;
    head->scratch.size = 0;
    pause_print(pause, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_PAUSE), buffer_bytes(&head->scratch));
}

static void put_memory_limit(struct rdb_head *head, struct rdb_output *output,
                             const struct memory_limit *limit) {
    if (limit->node == 0) return;
    head->scratch.size = 0;
    memory_limit_save(limit, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_MEMORY_LIMIT), buffer_bytes(&head->scratch));
}

/* Redis reads `repl-stream-db` when it loads the file as a replica. */
static bool put_effects(struct rdb_head *head, struct rdb_output *output) {
    const struct effects_state *state = &head->storages->effects.state;
    if (!state->is_on) return true;
    head->scratch.size = 0;
    effects_state_print(state, &head->scratch);
    rdb_put_aux_number(output, "repl-stream-db", state->db < 0 ? 0 : state->db);
    rdb_put_aux(output, BYTES(RDB_AUX_EFFECTS), buffer_bytes(&head->scratch));
    return true;
}

static bool put_feeds(struct rdb_head *head, struct rdb_output *output) {
    if (head->storages->feeds.count == 0) return true;
    head->scratch.size = 0;
    feeds_save(&head->storages->feeds, &head->scratch);
    rdb_put_aux(output, BYTES(RDB_AUX_FEEDS), buffer_bytes(&head->scratch));
    return true;
}

static bool put_head(struct rdb_head *head, struct rdb_output *output) {
    const struct rdb_write_options *options = &head->options;
    if (head->step > 0) {
        uint32_t pair = head->step - 1;
        if (pair == options->pair_count) return true;
        rdb_put_aux(output, options->pairs[pair].name, options->pairs[pair].value);
        return false;
    }
    const struct storages *storages = head->storages;
    rdb_put_header(output, rdb_file_version(storages));
    rdb_put_aux(output, BYTES("redis-ver"), options->redis_version);
    rdb_put_aux_number(output, "redis-bits", 64);
    rdb_put_aux_number(output, "ctime", options->created_s);
    rdb_put_aux_number(output, "used-mem", (int64_t)options->used_memory);
    rdb_put_aux(output, BYTES(RDB_AUX_FORMAT), BYTES(RDB_OUR_FORMAT));
    rdb_put_aux_number(output, RDB_AUX_TIME, storages->now_ms);
    if (storages->level > LEVEL_RELEASED) {
        rdb_put_aux_number(output, RDB_AUX_LEVEL, storages->level);
        rdb_put_aux_number(output, RDB_AUX_OFFSET, storages->offset_ms);
        put_pause(head, output, &storages->pause);
        const struct meter *meter = &storages->meter;
        if (meter->growth != 0) rdb_put_aux_number(output, RDB_AUX_GROWTH, meter->growth);
        if (meter->deferred_nodes != 0)
            rdb_put_aux_number(output, RDB_AUX_DEFERRED, (int64_t)meter->deferred_nodes);
        put_memory_limit(head, output, &meter->limit);
    }
    if (storages->script_time_us != 0)
        rdb_put_aux_number(output, RDB_AUX_SCRIPT_TIME, storages->script_time_us);
    rdb_put_aux_digest(output, RDB_AUX_ROLLING_DIGEST, storages->rolling_digest);
    for (uint32_t i = 0; settings_name(i) != NULL; i++) {
        if (settings_is_left_out(&storages->settings, i)) continue;
        char name[128];
        int size = snprintf(name, sizeof(name), "%s%s", RDB_AUX_SETTING, settings_name(i));
        CHECK(size > 0 && size < (int)sizeof(name));
        rdb_put_aux_number(output, name, settings_value(&storages->settings, i));
    }
    begin_digest(output, storages_digest_begin(storages));
    return false;
}

static bool put_waiters(struct rdb_head *head, struct rdb_output *output) {
    head->scratch.size = 0;
    if (!waiters_save(head->storages->waiters, &head->waiters, &head->scratch, EMITTER_PIECE))
        return true;
    rdb_put_aux(output, BYTES(RDB_AUX_WAITERS), buffer_bytes(&head->scratch));
    return false;
}

static bool put_emitter(struct rdb_head *head, struct rdb_output *output) {
    head->scratch.size = 0;
    if (!emitter_save(head->storages->emitter, &head->emitter, &head->scratch, EMITTER_PIECE))
        return true;
    rdb_put_aux(output, BYTES(RDB_AUX_EMITTER), buffer_bytes(&head->scratch));
    return false;
}

/* One a step: a long text is copied piece by piece. */
static bool put_scripts(struct rdb_head *head, struct rdb_output *output) {
    const struct scripts *scripts = &head->storages->scripts;
    const struct script *script = head->script = scripts_next(scripts, head->step, head->script);
    if (script == NULL) return true;
    rdb_put_aux(output, script->is_evictable ? BYTES(RDB_AUX_EVAL_SCRIPT) : BYTES(RDB_AUX_SCRIPT),
                script_text(script));
    return false;
}

/* As Redis has them. */
static bool put_libraries(struct rdb_head *head, struct rdb_output *output) {
    const struct libraries *libraries = &head->storages->libraries;
    if (head->step == libraries_count(libraries)) return true;
    rdb_put_byte(output, RDB_FUNCTION_LIBRARY);
    rdb_put_blob(output, library_text(libraries_at(libraries, head->step)));
    return false;
}

static bool (*const sections[])(struct rdb_head *, struct rdb_output *) = {
    put_head,    put_effects, put_source, put_touches, put_users,    put_feeds,
    put_waiters, put_emitter, put_shards, put_scripts, put_libraries};

/* --- the head --------------------------------------------------------------------------------- */

struct rdb_head *rdb_head_create(const struct storages *storages,
                                 const struct rdb_write_options *options) {
    struct rdb_head *head = memory_allocate_zeroed(sizeof(*head));
    head->storages = storages;
    head->options = *options;
    return head;
}

void rdb_head_destroy(struct rdb_head *head) {
    if (head == NULL) return;
    buffer_clear(&head->scratch);
    memory_release(head);
}

bool rdb_head_next(struct rdb_head *head, struct rdb_output *output) {
    if (head->section == COUNT_OF(sections)) return false;
    if (sections[head->section](head, output)) {
        head->section++;
        head->step = 0;
    } else {
        head->step++;
    }
    return true;
}
