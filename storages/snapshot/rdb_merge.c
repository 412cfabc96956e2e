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
#include "storages/snapshot/rdb_read.h"

struct rdb_merger {
    struct rdb_output *output;
    unsigned version;
    bool has_header;
    int selected_db; /* in the output; -1: none yet */
    struct buffer error;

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
           bytes_equal(name, BYTES("redis-ver")) || bytes_equal(name, BYTES("ctime"));
}

static void put_shared_state(struct rdb_merger *merger) {
    for (uint32_t i = 0; i < rdb_reader_pair_count(merger->reader); i++) {
        struct bytes name, value;
        rdb_reader_pair(merger->reader, i, &name, &value);
        if (!is_copied(name)) continue;
        rdb_put_aux(merger->output, name, value);
        rdb_output_drain(merger->output);
    }
    dump_write_libraries(&merger->storages->libraries, merger->output->out);
    index_record_put(merger->storages, merger->output);
    rdb_output_drain(merger->output);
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
    if (!rdb_reader_is_ours(merger->reader)) return fail(merger, "it was not written by Hamok");
    if (merger->files++ == 0) {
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
    if (file_has_slot(merger, 0)) put_shared_state(merger);
    return true;
}

/* --- keys ------------------------------------------------------------------------------------- */

/* While slots move, a shard has keys outside of its slots. No client sees those, and their owner's
 * file has them too. */
static void merge_key(void *context, uint8_t db, const struct item *item) {
    struct rdb_merger *merger = context;
    struct rdb_output *output = merger->output;
    if (!take_head(merger) || !file_has_slot(merger, db == 0 ? key_slot(item_key_span(item)) : 0))
        return;
    if (merger->selected_db != db) {
        rdb_put_byte(output, RDB_SELECT);
        rdb_put_length(output, db);
        merger->selected_db = db;
    }
    rdb_put_key(merger->storages, output, item);
    rdb_output_drain(output);
    const struct rdb_codec *codec = rdb_codec_of(merger->storages, item_type_of(item));
    struct rdb_walk walk = {0};
    for (bool is_last = false; !is_last; rdb_output_drain(output))
        is_last = codec->write(output, rdb_value_of(item), &walk);
}

/* --- the merger ------------------------------------------------------------------------------- */

struct rdb_merger *rdb_merger_create(unsigned version) {
    struct rdb_merger *merger = memory_allocate_zeroed(sizeof(*merger));
    merger->output = rdb_output_create(true);
    merger->version = version;
    merger->selected_db = -1;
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
    rdb_output_destroy(merger->output);
    buffer_clear(&merger->error);
    memory_release(merger);
}

/* Expired keys are kept, as in any other backup: the server that loads them decides. */
void rdb_merger_begin_file(struct rdb_merger *merger, struct storages *storages) {
    CHECK(merger->reader == NULL);
    merger->has_head = false;
    merger->storages = storages;
    merger->reader = rdb_reader_create(&(struct rdb_read_options){.storages = merger->storages,
                                                                  .mode = RDB_IMPORT,
                                                                  .keeps_configuration = true,
                                                                  .keeps_shards = true,
                                                                  .visit = merge_key,
                                                                  .context = merger});
}

bool rdb_merger_feed(struct rdb_merger *merger, struct bytes bytes, struct buffer *out) {
    rdb_begin_piece(merger->output, out);
    if (!merger->has_header) {
        rdb_put_header(merger->output, merger->version);
        rdb_put_aux(merger->output, BYTES(RDB_AUX_FORMAT), BYTES(RDB_OUR_FORMAT));
        merger->has_header = true;
    }
    struct rdb_reader *reader = merger->reader;
    if ((bytes.size > 0 ? rdb_reader_feed(reader, bytes) : rdb_reader_end(reader)) != ERROR_NONE)
        (void)fail(merger, "%s%s", rdb_reader_error(reader),
                   rdb_reader_remedy(reader) == RDB_REMEDY_SAVE_PLAIN ? ": " RDB_SAVE_PLAIN_TEXT
                                                                      : "");
    else if (bytes.size == 0)
        (void)take_head(merger); /* The file may have no key. */
    rdb_end_piece(merger->output);
    while (storages_free_some(merger->storages, UINT32_MAX))
        continue;
    if (bytes.size == 0) close_file(merger);
    return merger->error.size == 0;
}

/* If the shards share their functions, the files differ at most by a change that was in progress.
 */
bool rdb_merger_end(struct rdb_merger *merger, struct buffer *out) {
    const bool *missing = memchr(merger->has_slot, false, SLOT_COUNT);
    if (missing != NULL)
        return fail(merger, "no file has slot %td: name the files of all shards",
                    missing - merger->has_slot);
    if (merger->libraries_differ && merger->has_own_catalog)
        return fail(merger, "the shards have different functions: run CLUSTER UNIFY, and take "
                            "another backup");
    rdb_begin_piece(merger->output, out);
    rdb_put_byte(merger->output, RDB_EOF);
    rdb_end_piece(merger->output);
    buffer_append_u64(out, merger->output->crc.sum);
    return true;
}

struct bytes rdb_merger_error(const struct rdb_merger *merger) {
    return buffer_bytes(&merger->error);
}

uint64_t rdb_merger_keys(const struct rdb_merger *merger) {
    return merger->output->keys;
}
