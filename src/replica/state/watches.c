/* watches.c: see watches.h. A table of chains by the keys' hashes: many clients may watch one key.
 */
#include "src/replica/state/watches.h"

#include "base/memory.h"
#include "src/replica/state/session.h"
#include "storages/core/command/exec_condition.h"

enum { BUCKETS_MIN = 64 };
enum { GUARD_FIRST_SIZE = 8, GUARD_FIRST_SIZE_WITH_CONDITIONS = 12 }; /* of args[0] */
enum guard_flag { GUARD_WAS_THERE = 1, GUARD_HAD_EXPIRED = 2 };

void watches_clear(struct watches *watches) {
    CHECK(watches->count == 0);
    memory_release(watches->buckets);
    *watches = (struct watches){0};
}

/* Two touches of one key may differ in the lowest bit. */
static struct watch **bucket_of(const struct watches *watches, uint64_t hash) {
    return &watches->buckets[hash >> 1 & (watches->bucket_count - 1)];
}

static void link_watch(struct watches *watches, struct watch *watch) {
    struct watch **bucket = bucket_of(watches, watch->watched.hash);
    watch->before = bucket;
    watch->in_bucket = *bucket;
    if (*bucket != NULL) (*bucket)->before = &watch->in_bucket;
    *bucket = watch;
}

static void grow(struct watches *watches) {
    struct watches old = *watches;
    watches->bucket_count = old.bucket_count == 0 ? BUCKETS_MIN : old.bucket_count * 2;
    watches->buckets = memory_allocate_zeroed(watches->bucket_count * sizeof(*watches->buckets));
    for (uint32_t i = 0; i < old.bucket_count; i++) {
        struct watch *next;
        for (struct watch *watch = old.buckets[i]; watch != NULL; watch = next) {
            next = watch->in_bucket;
            link_watch(watches, watch);
        }
    }
    memory_release(old.buckets);
}

/* --- touches ------------------------------------------------------------------------------------
 */

static void look_at_bucket(struct watch *watch, const struct storages *storages,
                           struct touch touch) {
    for (; watch != NULL; watch = watch->in_bucket)
        if (watched_is_meant(storages, touch, &watch->watched)) watch->session->watch_is_hit = true;
}

void watches_lose(struct watches *watches, const struct storages *storages) {
    for (uint32_t i = 0; i < watches->bucket_count && watches->count > 0; i++)
        for (struct watch *watch = watches->buckets[i]; watch != NULL; watch = watch->in_bucket)
            watch->session->watch_is_hit = true;
    watches->seen = storages_touches(storages)->count;
}

void watches_catch_up(struct watches *watches, const struct storages *storages) {
    const struct watch_ring *touches = storages_touches(storages);
    if (watches->count == 0) watches->seen = touches->count;
    if (touches->count - watches->seen > WATCH_RING_KEPT) watches_lose(watches, storages);
    for (; watches->seen < touches->count; watches->seen++) {
        struct touch touch = watch_ring_at(touches, watches->seen);
        if (touch.hash != 0 && !touch_has_slots(touch, &(struct slot_range){0})) {
            look_at_bucket(*bucket_of(watches, touch.hash), storages, touch);
            continue;
        }
        for (uint32_t i = 0; i < watches->bucket_count; i++)
            look_at_bucket(watches->buckets[i], storages, touch);
    }
}

/* --- a session's --------------------------------------------------------------------------------
 */

static bool is_watched(const struct watches *watches, const struct session *session, uint8_t db,
                       struct bytes key) {
    if (watches->count == 0) return false;
    const struct watch *watch = *bucket_of(watches, watch_ring_hash(db, key));
    for (; watch != NULL; watch = watch->in_bucket) {
        const struct watched_key *watched = &watch->watched;
        if (watch->session == session && watched->db == db && bytes_equal(watched->key, key))
            return true;
    }
    return false;
}

void watches_add(struct watches *watches, const struct storages *storages, struct session *session,
                 uint8_t db, struct bytes key) {
    if (is_watched(watches, session, db, key)) return;
    watches_catch_up(watches, storages);
    if (watches->count >= watches->bucket_count) grow(watches);
    struct watch *watch = memory_allocate_zeroed(sizeof(*watch) + key.size);
    char *copy = (char *)(watch + 1);
    if (key.size > 0) memcpy(copy, key.data, key.size);
    watch->watched = watched_begin(storages, db, bytes_of(copy, key.size));
    watch->session = session;
    watch->next = session->watches;
    session->watches = watch;
    session->memory.watch_bytes += memory_round_up(sizeof(*watch) + key.size);
    watches->count++;
    link_watch(watches, watch);
}

void watches_remove(struct watches *watches, struct session *session) {
    while (session->watches != NULL) {
        struct watch *watch = session->watches;
        session->watches = watch->next;
        *watch->before = watch->in_bucket;
        if (watch->in_bucket != NULL) watch->in_bucket->before = watch->before;
        watches->count--;
        memory_release(watch);
    }
    session->watch_is_hit = false;
    session->memory.watch_bytes = 0;
}

/* --- the guard ----------------------------------------------------------------------------------
 */

void guard_write_head(uint64_t touches, struct guard_conditions conditions, struct buffer *out) {
    buffer_append_u64(out, touches);
    if (conditions.count > 0) buffer_append_u32(out, conditions.count);
}

size_t guard_key_size(const struct watched_key *watched) {
    return GUARD_KEY_HEAD + watched->key.size;
}

void guard_write_key(const struct watched_key *watched, struct buffer *out) {
    buffer_append_byte(out, (char)watched->db);
    buffer_append_byte(out, (char)((watched->was_there ? GUARD_WAS_THERE : 0) |
                                   (watched->had_expired ? GUARD_HAD_EXPIRED : 0)));
    buffer_append_bytes(out, watched->key);
}

uint32_t guard_write(const struct session *session, const struct storages *storages,
                     struct guard_conditions conditions, struct bytes **args, struct buffer *text) {
    uint32_t count = 1;
    guard_write_head(storages_touches(storages)->count, conditions, text);
    size_t first_size = text->size;
    for (const struct watch *watch = session->watches; watch != NULL; watch = watch->next) {
        guard_write_key(&watch->watched, text);
        count++;
    }
    *args = memory_allocate((count + conditions.count) * sizeof(**args));
    (*args)[0] = bytes_of(text->data, first_size);
    const char *at = text->data + first_size;
    uint32_t i = 1;
    for (const struct watch *watch = session->watches; watch != NULL; watch = watch->next) {
        (*args)[i] = bytes_of(at, guard_key_size(&watch->watched));
        at += (*args)[i++].size;
    }
    for (uint32_t k = 0; k < conditions.count; k++)
        (*args)[count++] = conditions.words[k];
    return count;
}

bool guard_is_sound(const struct bytes *args, uint32_t count) {
    if (count < 2) return false;
    uint32_t words = guard_condition_words(args);
    if (words >= count || (words == 0 && args[0].size != GUARD_FIRST_SIZE)) return false;
    for (uint32_t i = 1; i < count - words; i++)
        if (args[i].size < GUARD_KEY_HEAD) return false;
    return exec_conditions_are_valid(args + (count - words - 1), words + 1);
}

uint32_t guard_condition_words(const struct bytes *args) {
    if (args[0].size != GUARD_FIRST_SIZE_WITH_CONDITIONS) return 0;
    return load_u32(args[0].data + GUARD_FIRST_SIZE);
}

struct watched_key guard_read_key(struct bytes arg) {
    uint8_t db = (uint8_t)arg.data[0], flags = (uint8_t)arg.data[1];
    struct bytes key = bytes_slice(arg, GUARD_KEY_HEAD, SIZE_MAX);
    return (struct watched_key){.hash = watch_ring_hash(db, key),
                                .db = db,
                                .was_there = (flags & GUARD_WAS_THERE) != 0,
                                .had_expired = (flags & GUARD_HAD_EXPIRED) != 0,
                                .key = key};
}

uint32_t guard_find_hit(const struct storages *storages, const struct bytes *args, uint32_t count) {
    uint64_t since = load_u64(args[0].data);
    uint32_t keys_end = count - guard_condition_words(args);
    for (uint32_t i = 1; i < keys_end; i++) {
        struct watched_key watched = guard_read_key(args[i]);
        if (watched_is_hit(storages, since, &watched)) return i;
    }
    return 0;
}
