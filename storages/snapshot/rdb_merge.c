/* rdb_merge.c: see rdb_merge.h. */
#include "storages/snapshot/rdb_merge.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/index_record.h"
#include "storages/snapshot/rdb_file.h"

struct part {
    struct part *next;
    struct rdb_output *output;
    struct buffer *out;
    int selected_db; /* -1: none yet */
};

struct rdb_merger {
    struct rdb_merge_options options;
    struct part *parts, *part_of[SLOT_COUNT];
    uint64_t keys;
    struct buffer error;
    enum rdb_remedy remedy;

    /* The present file; NULL between two files. */
    struct storages *storages;
    struct rdb_reader *reader;
    bool has_head; /* take_head() has seen it */

    /* All files so far. */
    uint32_t files;
    bool has_slot[SLOT_COUNT];
    uint64_t backup, libraries; /* hashes of the first one's cut and functions */
    bool libraries_differ, has_own_catalog;
};

/* Keeps the first reason, and returns false. */
__attribute__((format(printf, 2, 3))) static bool fail(struct rdb_merger *merger,
                                                       const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    if (merger->error.size == 0) buffer_append_format_list(&merger->error, format, arguments);
    va_end(arguments);
    return false;
}

/* --- a file's head ---------------------------------------------------------------------------- */

/* The file of a group that is no shard has all slots. */
static bool file_has_slot(const struct rdb_merger *merger, uint16_t slot) {
    const struct shard_state *shards = storages_shards(merger->storages);
    return shards == NULL || shard_state_stores(shards, slot);
}

/* The reader has kept only those of our own fields that a restore uses. */
static bool is_copied(struct bytes name) {
    if (bytes_equal(name, BYTES(RDB_AUX_SETTING "cluster-enabled"))) return false;
    return bytes_equal(bytes_slice(name, 0, strlen(RDB_OUR_PREFIX)), BYTES(RDB_OUR_PREFIX)) ||
           bytes_equal(name, BYTES("redis-ver")) || bytes_equal(name, BYTES("valkey-ver")) ||
           bytes_equal(name, BYTES("ctime"));
}

static void put_field(struct rdb_merger *merger, struct bytes name, struct bytes value) {
    for (struct part *part = merger->parts; part != NULL; part = part->next) {
        rdb_put_aux(part->output, name, value);
        rdb_output_drain(part->output);
    }
}

static void put_fields(struct rdb_merger *merger) {
    for (uint32_t i = 0; i < rdb_reader_pair_count(merger->reader); i++) {
        struct bytes name, value;
        rdb_reader_pair(merger->reader, i, &name, &value);
        if (is_copied(name)) put_field(merger, name, value);
    }
}

static void put_definitions(struct rdb_merger *merger) {
    if (!file_has_slot(merger, 0)) return;
    for (struct part *part = merger->parts; part != NULL; part = part->next) {
        dump_write_libraries(&merger->storages->libraries, part->out);
        if (part == merger->part_of[0]) index_record_put(merger->storages, part->output);
        rdb_output_drain(part->output);
    }
}

static uint64_t backup_of(const struct rdb_merger *merger) {
    const struct shard_state *shards = storages_shards(merger->storages);
    struct bytes cut;
    if (!rdb_reader_find_pair(merger->reader, BYTES(RDB_AUX_CUT), &cut)) cut = BYTES("");
    uint64_t hash = hash_bytes(cut, 0);
    return shards == NULL ? hash
                          : hash_bytes(bytes_of(&shards->cluster, sizeof(shards->cluster)), hash);
}

/* A sum, because the order of libraries does not matter. */
static uint64_t libraries_of(const struct rdb_merger *merger) {
    const struct libraries *libraries = &merger->storages->libraries;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        sum += hash_bytes(library_text(libraries_at(libraries, i)), 0);
    return sum;
}

/* Our files have all other state before their first key. */
static bool take_head(struct rdb_merger *merger) {
    if (merger->has_head) return merger->error.size == 0;
    merger->has_head = true;
    bool is_ours = rdb_reader_is_ours(merger->reader);
    if (!is_ours && !merger->options.accepts_foreign)
        return fail(merger, "it was not written by Hamok");
    if (merger->files++ == 0) {
        if (is_ours) put_field(merger, BYTES(RDB_AUX_FORMAT), BYTES(RDB_OUR_FORMAT));
        merger->backup = backup_of(merger);
        merger->libraries = libraries_of(merger);
    }
    if (backup_of(merger) != merger->backup)
        return fail(merger, "it is of another backup than the first file");
    const struct shard_state *shards = storages_shards(merger->storages);
    merger->libraries_differ |= libraries_of(merger) != merger->libraries;
    merger->has_own_catalog |= shards != NULL && !shard_state_shares_catalog(shards);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!file_has_slot(merger, (uint16_t)slot)) continue;
        if (merger->has_slot[slot]) return fail(merger, "slot %u is in an earlier file too", slot);
        merger->has_slot[slot] = true;
    }
    if (file_has_slot(merger, 0)) put_fields(merger);
    if (is_ours) put_definitions(merger);
    return true;
}

/* Other writers may put functions and search indexes after the keys. */
static void end_file(struct rdb_merger *merger) {
    if (take_head(merger) && !rdb_reader_is_ours(merger->reader)) put_definitions(merger);
}

/* --- keys ------------------------------------------------------------------------------------- */

/* While slots move, a shard has keys outside of its slots. No client sees those, and their owner's
 * file has them too. */
static void merge_key(void *context, uint8_t db, const struct item *item) {
    struct rdb_merger *merger = context;
    uint16_t slot = db == 0 ? key_slot(item_key_span(item)) : 0;
    struct part *part = merger->part_of[slot];
    if (!take_head(merger) || part == NULL || !file_has_slot(merger, slot)) return;
    struct rdb_output *output = part->output;
    merger->keys++;
    if (part->selected_db != db) {
        rdb_put_byte(output, RDB_SELECT);
        rdb_put_length(output, db);
        part->selected_db = db;
    }
    rdb_put_key(merger->storages, output, item);
    rdb_output_drain(output);
    const struct rdb_codec *codec = rdb_codec_of(merger->storages, item_type_of(item));
    struct rdb_walk walk = {0};
    for (bool is_last = false; !is_last; rdb_output_drain(output))
        is_last = codec->write(output, rdb_value_of(item), &walk);
}

/* --- the merger ------------------------------------------------------------------------------- */

struct rdb_merger *rdb_merger_create(struct rdb_merge_options options) {
    struct rdb_merger *merger = memory_allocate_zeroed(sizeof(*merger));
    merger->options = options;
    return merger;
}

static void close_file(struct rdb_merger *merger) {
    rdb_reader_destroy(merger->reader);
    storages_destroy(merger->storages);
    merger->reader = NULL;
    merger->storages = NULL;
}

void rdb_merger_destroy(struct rdb_merger *merger) {
    if (merger == NULL) return;
    close_file(merger);
    for (struct part *part; (part = merger->parts) != NULL; memory_release(part)) {
        merger->parts = part->next;
        rdb_output_destroy(part->output);
    }
    buffer_clear(&merger->error);
    memory_release(merger);
}

/* We write the types of Redis, also for the values of a Valkey. */
static unsigned version_of_parts(unsigned version) {
    if (version >= RDB_VERSION_VALKEY) return RDB_VERSION_FIELD_EXPIRY;
    return version < RDB_VERSION ? RDB_VERSION : version;
}

void rdb_merger_add_part(struct rdb_merger *merger, const bool slots[static SLOT_COUNT],
                         struct buffer *out) {
    struct part *part = memory_allocate(sizeof(*part));
    *part = (struct part){merger->parts, rdb_output_create(true), out, .selected_db = -1};
    merger->parts = part;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (slots[slot]) merger->part_of[slot] = part;
    rdb_begin_piece(part->output, out);
    rdb_put_header(part->output, version_of_parts(merger->options.version));
    rdb_end_piece(part->output);
}

/* Expired keys are kept, as in any other backup: the server that loads them decides. */
void rdb_merger_begin_file(struct rdb_merger *merger, struct storages *storages) {
    CHECK(merger->reader == NULL);
    merger->has_head = false;
    merger->storages = storages;
    merger->reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = merger->storages,
                                                     .mode = RDB_IMPORT,
                                                     .keeps_configuration = true,
                                                     .keeps_shards = true,
                                                     .is_relaxed = merger->options.is_relaxed,
                                                     .visit = merge_key,
                                                     .context = merger});
}

bool rdb_merger_feed(struct rdb_merger *merger, struct bytes bytes) {
    for (struct part *part = merger->parts; part != NULL; part = part->next)
        rdb_begin_piece(part->output, part->out);
    struct rdb_reader *reader = merger->reader;
    if ((bytes.size > 0 ? rdb_reader_feed(reader, bytes) : rdb_reader_end(reader)) != ERROR_NONE)
        (void)fail(merger, "%s", rdb_reader_error(reader));
    else if (bytes.size == 0)
        end_file(merger);
    merger->remedy = rdb_reader_remedy(reader);
    for (struct part *part = merger->parts; part != NULL; part = part->next)
        rdb_end_piece(part->output);
    while (storages_free_some(merger->storages, UINT32_MAX))
        continue;
    if (bytes.size == 0) close_file(merger);
    return merger->error.size == 0;
}

/* If the shards share their functions, the files differ at most by a change that was in progress.
 */
bool rdb_merger_end(struct rdb_merger *merger) {
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (merger->part_of[slot] != NULL && !merger->has_slot[slot])
            return fail(merger, "no file has slot %u: name the files of all shards", slot);
    if (merger->libraries_differ && merger->has_own_catalog)
        return fail(merger, "the shards have different functions: run CLUSTER UNIFY, and take "
                            "another backup");
    for (struct part *part = merger->parts; part != NULL; part = part->next) {
        rdb_begin_piece(part->output, part->out);
        rdb_put_byte(part->output, RDB_EOF);
        rdb_end_piece(part->output);
        buffer_append_u64(part->out, part->output->crc.sum);
    }
    return true;
}

struct bytes rdb_merger_error(const struct rdb_merger *merger) {
    return buffer_bytes(&merger->error);
}

enum rdb_remedy rdb_merger_remedy(const struct rdb_merger *merger) {
    return merger->remedy;
}

uint64_t rdb_merger_keys(const struct rdb_merger *merger) {
    return merger->keys;
}
