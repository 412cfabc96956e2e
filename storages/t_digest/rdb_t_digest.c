/* rdb_t_digest.c: t-digests in RDB files, as the RedisBloom module stores them.
 *
 * The head is followed by all means and then by all weights. That format holds only merged
 * centroids, so we write a merged copy. If the value itself is not merged, extra fields follow with
 * its exact state. Each has a struct extra_head and the next centroids. */
#include <float.h>

#include "base/hash.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/t_digest/t_digest.h"

enum { COMPRESSION, MIN, MAX, CAPACITY, MERGED, UNMERGED, MERGES, WEIGHT, UNMERGED_WEIGHT, FIELDS };
static const char head_kinds[] = "dddiiiidd";

struct extra_head {
    uint64_t merges;
    uint32_t merged;
    uint32_t first; /* the position of its first centroid */
};
enum { EXTRA_CENTROIDS = 2048 };

static rdb_step begin_reading;
static const struct rdb_form form = {RDB_MODULE_2, .module = {T_DIGEST_TYPE_NAME, 0},
                                     .is_ours = true, .begin = begin_reading};

static uint64_t bits_of(double number) {
    return load_u64(&number);
}

static double double_of(uint64_t bits) {
    double number;
    memcpy(&number, &bits, sizeof(number));
    return number;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Returns a hash of the fields, and writes them unless `output` is NULL. */
static uint64_t put_merged(struct rdb_output *output, const struct t_digest *digest) {
    struct t_digest *merged = t_digest_merged_copy(digest);
    const uint64_t head[FIELDS] = {
        [COMPRESSION] = bits_of(merged->compression),
        [MIN] = bits_of(merged->min),
        [MAX] = bits_of(merged->max),
        [CAPACITY] = t_digest_capacity(merged->compression),
        [MERGED] = merged->count,
        [MERGES] = merged->merges,
        [WEIGHT] = bits_of(merged->weight),
    };
    uint64_t chain = 0;
    if (output != NULL) rdb_module_put_numbers(output, head_kinds, head);
    for (size_t i = 0; i < FIELDS; i++)
        chain = hash_chain(chain, head[i]);
    for (uint32_t i = 0, count = merged->count; i < 2 * count; i++) {
        double number = i < count ? merged->centroids[i].mean : merged->centroids[i - count].weight;
        if (output != NULL) rdb_module_put_double(output, number);
        chain = hash_chain(chain, bits_of(number));
    }
    t_digest_destroy(merged);
    return chain;
}

static struct bytes centroid_bytes(const struct t_digest *digest) {
    return bytes_of(digest->centroids, digest->count * sizeof(struct centroid));
}

static uint64_t hash_of_extras(const struct t_digest *digest) {
    return hash_bytes(centroid_bytes(digest), digest->merged);
}

uint64_t t_digest_hash_of_payload(const struct t_digest *digest) {
    return put_merged(NULL, digest);
}

uint64_t t_digest_hash(const void *value) {
    const struct t_digest *digest = value;
    uint64_t hash = t_digest_hash_of_payload(digest);
    return digest->merged == digest->count ? hash : hash_chain(hash, hash_of_extras(digest));
}

static void put_extras(struct rdb_output *output, const struct t_digest *digest) {
    struct buffer extra = {0};
    for (uint32_t first = 0; first < digest->count; first += EXTRA_CENTROIDS) {
        struct extra_head head = {digest->merges, digest->merged, first};
        extra.size = 0;
        buffer_append(&extra, &head, sizeof(head));
        buffer_append_bytes(&extra,
                            bytes_slice(centroid_bytes(digest), first * sizeof(struct centroid),
                                        EXTRA_CENTROIDS * sizeof(struct centroid)));
        rdb_put_extra(output, buffer_bytes(&extra));
    }
    buffer_clear(&extra);
    rdb_mix(output, hash_of_extras(digest));
}

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static bool write_t_digest(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    (void)walk;
    const struct t_digest *digest = value;
    rdb_module_put_id(output, &form.module);
    (void)put_merged(output, digest);
    rdb_module_put_end(output);
    if (digest->merged < digest->count && !output->is_payload) put_extras(output, digest);
    return true;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Kept in loader->name between the steps. */
struct reading {
    uint64_t head[FIELDS];
    uint32_t next; /* field of the head, and later mean or weight */
    double means[];
};

static struct reading *reading_of(const struct rdb_loader *loader) {
    return (struct reading *)(void *)loader->name.data;
}

static enum rdb_progress refuse(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, "a t-digest sketch is corrupt, or beyond the limits");
}

static bool is_whole(double number, double max) {
    return number >= 1 && number <= max && number == (double)(uint64_t)number;
}

/* False if the centroid would break an invariant. */
static bool take_centroid(struct t_digest *digest, struct centroid centroid, bool is_merged) {
    bool is_in_range = centroid.mean >= digest->min && centroid.mean <= digest->max;
    if (!is_in_range || !is_whole(centroid.weight, T_DIGEST_WEIGHT_MAX - digest->weight) ||
        digest->count == t_digest_capacity(digest->compression))
        return false;
    if (is_merged && digest->count > 0 &&
        (digest->merged < digest->count ||
         digest->centroids[digest->count - 1].mean > centroid.mean))
        return false;
    t_digest_append(digest, centroid);
    if (is_merged) {
        digest->merged = digest->count;
        digest->merged_weight = digest->weight;
    }
    return true;
}

static bool read_extra(struct rdb_loader *loader, struct bytes extra) {
    struct t_digest *digest = loader->value;
    struct extra_head head;
    struct centroid centroid;
    if (extra.size <= sizeof(head) || (extra.size - sizeof(head)) % sizeof(centroid) != 0)
        return false;
    memcpy(&head, extra.data, sizeof(head));
    if (head.first == 0) {
        digest->count = digest->merged = 0;
        digest->weight = digest->merged_weight = 0;
        digest->merges = head.merges;
    }
    if (head.first != digest->count) return false;
    for (size_t at = sizeof(head); at < extra.size; at += sizeof(centroid)) {
        memcpy(&centroid, extra.data + at, sizeof(centroid));
        if (!take_centroid(digest, centroid, digest->count < head.merged)) return false;
    }
    return true;
}

/* The module does not merge a single observation, so that is stored only as the minimum. Once it
 * has loaded such a value, it can also have a centroid without weight. */
static enum rdb_progress read_end(struct rdb_loader *loader) {
    struct t_digest *digest = loader->value;
    uint64_t unmerged = reading_of(loader)->head[UNMERGED];
    if (unmerged == 1 && digest->count == 0 &&
        !take_centroid(digest, (struct centroid){digest->min, 1}, true))
        return refuse(loader);
    if (unmerged > 1) return refuse(loader);
    if (digest->count == 0) t_digest_reset(digest);
    return rdb_module_read_end(loader->input);
}

static enum rdb_progress read_centroids(struct rdb_loader *loader) {
    uint64_t count = reading_of(loader)->head[MERGED], at = reading_of(loader)->next;
    if (at == 2 * count) return read_end(loader);
    double number;
    enum rdb_progress progress = rdb_module_read_double(loader->input, &number);
    if (progress != RDB_GO_ON) return progress;
    reading_of(loader)->next++;
    if (at < count) {
        buffer_append(&loader->name, &number, sizeof(number));
        return RDB_GO_ON;
    }
    struct centroid centroid = {reading_of(loader)->means[at - count], number};
    return number == 0 || take_centroid(loader->value, centroid, true) ? RDB_GO_ON : refuse(loader);
}

/* The capacity and the total weight are derived from the other fields. */
static enum rdb_progress read_head(struct rdb_loader *loader) {
    uint64_t *head = reading_of(loader)->head;
    enum rdb_progress progress =
        rdb_module_read_numbers(loader->input, head_kinds, head, &reading_of(loader)->next);
    if (progress != RDB_GO_ON) return progress;
    if (!is_whole(double_of(head[COMPRESSION]), T_DIGEST_COMPRESSION_MAX)) return refuse(loader);
    struct t_digest *digest = loader->value =
        t_digest_create((uint32_t)double_of(head[COMPRESSION]));
    digest->min = double_of(head[MIN]);
    digest->max = double_of(head[MAX]);
    digest->merges = head[MERGES];
    bool is_bounded = digest->min >= -DBL_MAX && digest->max <= DBL_MAX;
    if (!is_bounded || head[MERGED] > t_digest_capacity(digest->compression)) return refuse(loader);
    loader->step = read_centroids;
    return RDB_GO_ON;
}

static enum rdb_progress begin_reading(struct rdb_loader *loader) {
    loader->name.size = 0;
    buffer_append(&loader->name, &(struct reading){0}, sizeof(struct reading));
    loader->step = read_head;
    return RDB_GO_ON;
}

const struct rdb_codec t_digest_codec = {
    .type = ITEM_T_DIGEST,
    .form_of = form_of,
    .write = write_t_digest,
    .read_extra = read_extra,
    .forms = &form,
    .form_count = 1,
};
