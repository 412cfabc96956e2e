/* snapshot_load.c: see snapshot_load.h. */
#include "src/replica/snapshot/snapshot_load.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"

void snapshot_load_begin(struct snapshot_load *load, uint64_t size, uint64_t hash_seed,
                         const char cluster[JOURNAL_ID_SIZE]) {
    CHECK(load->storages == NULL);
    *load = (struct snapshot_load){.storages = storages_create(hash_seed), .size = size};
    load->reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = load->storages,
                                   .mode = RDB_LITERAL,
                                   .bytes_total = size,
                                   .watch = &storages_meter(load->storages)->watch});
    memcpy(load->cluster, cluster, sizeof(load->cluster));
}

static const char *take_head(struct snapshot_load *load) {
    enum error error = snapshot_head_read(load->reader, &load->head);
    if (error != ERROR_NONE) return error_text(error);
    load->has_head = true;
    bool is_ours = memcmp(load->head.cluster, load->cluster, sizeof(load->cluster)) == 0;
    return is_ours ? NULL : "it belongs to another cluster";
}

static const char *finish(struct snapshot_load *load) {
    if (!load->has_head) return "it has no header";
    uint64_t digest = origins_digest(&load->head.origins, storages_rolling_digest(load->storages));
    if (digest != load->head.digest) return "its state digest does not match its contents";
    rdb_reader_destroy(load->reader);
    load->reader = NULL;
    return NULL;
}

const char *snapshot_load_feed(struct snapshot_load *load, struct bytes piece) {
    enum error error = rdb_reader_feed(load->reader, piece);
    load->fed += piece.size;
    bool was_last = load->fed == load->size;
    if (error == ERROR_NONE && was_last) error = rdb_reader_end(load->reader);
    if (error != ERROR_NONE) {
        const char *problem = rdb_reader_error(load->reader);
        return problem[0] == '\0' ? error_text(error) : problem;
    }
    bool head_is_new = !load->has_head && rdb_reader_head_is_read(load->reader);
    const char *problem = head_is_new ? take_head(load) : NULL;
    return problem == NULL && was_last ? finish(load) : problem;
}

void snapshot_load_from_head(struct snapshot_load *load, const struct snapshot_head *head,
                             uint64_t hash_seed) {
    CHECK(load->storages == NULL);
    *load = (struct snapshot_load){
        .storages = storages_create(hash_seed), .head = *head, .has_head = true};
    snapshot_head_set_facts(head, load->storages);
}

bool snapshot_load_is_complete(const struct snapshot_load *load) {
    return load->storages != NULL && load->reader == NULL;
}

struct storages *snapshot_load_end(struct snapshot_load *load) {
    struct storages *storages = load->storages;
    rdb_reader_destroy(load->reader);
    if (load->has_head) snapshot_head_clear(&load->head);
    *load = (struct snapshot_load){0};
    return storages;
}

struct applied_state applied_state_of_load(struct snapshot_load *load) {
    CHECK(snapshot_load_is_complete(load));
    struct applied_state state = {.position = load->head.position};
    origins_copy(&state.origins, &load->head.origins);
    state.storages = snapshot_load_end(load);
    return state;
}
