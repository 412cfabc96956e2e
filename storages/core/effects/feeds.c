/* feeds.c: see feeds.h. */
#include "storages/core/effects/feeds.h"

#include "base/hash.h"

enum { ENTRY_BYTES = 64 }; /* of a stream entry, without key, field and values */

void feeds_clear(struct feeds *feeds) {
    while (feeds->count > 0)
        feeds_remove(feeds, 0);
    buffer_clear(&feeds->changes);
    buffer_clear(&feeds->elements);
    buffer_clear(&feeds->old_string);
}

int feeds_find(const struct feeds *feeds, uint8_t db, struct bytes key) {
    for (uint32_t i = 0; i < feeds->count; i++)
        if (feeds->at[i].db == db && bytes_equal(buffer_bytes(&feeds->at[i].key), key))
            return (int)i;
    return -1;
}

struct feed *feeds_add(struct feeds *feeds, uint8_t db, struct bytes key, struct bytes pattern) {
    CHECK(feeds->count < FEEDS_MAX);
    struct feed *feed = &feeds->at[feeds->count++];
    *feed = (struct feed){.db = db};
    buffer_append_bytes(&feed->key, key);
    buffer_append_bytes(&feed->pattern, pattern);
    return feed;
}

void feeds_remove(struct feeds *feeds, int index) {
    CHECK(feeds->changes.size == 0); /* They refer to feeds by index. */
    struct feed *feed = &feeds->at[index];
    buffer_clear(&feed->key);
    buffer_clear(&feed->pattern);
    feeds_forget_changes(feeds); /* Nothing else does after the last feed is gone. */
    feeds->count--;
    memmove(feed, feed + 1, (feeds->count - (uint32_t)index) * sizeof(*feed));
}

/* --- changes ---------------------------------------------------------------------------------- */

struct change_header {
    uint32_t feeds;
    const char *event;
    uint64_t count, elements_size;
};

static void put_value(struct buffer *out, struct feed_value value, bool has_room) {
    if (value.form == FEED_BYTES && (value.bytes.size > FEED_VALUE_MAX || !has_room))
        value.form = FEED_SIZE_ONLY;
    buffer_append_byte(out, (char)value.form);
    if (value.form != FEED_ABSENT) buffer_append_u64(out, value.bytes.size);
    if (value.form == FEED_BYTES) buffer_append_bytes(out, value.bytes);
}

static struct bytes take(struct bytes *rest, size_t size) {
    struct bytes taken = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size, SIZE_MAX);
    return taken;
}

static struct feed_value take_value(struct bytes *rest) {
    struct feed_value value = {.form = (uint8_t)take(rest, 1).data[0]};
    if (value.form != FEED_ABSENT) value.bytes.size = load_u64(take(rest, sizeof(uint64_t)).data);
    if (value.form == FEED_BYTES) value.bytes = take(rest, value.bytes.size);
    return value;
}

static bool has_room_for(const struct feeds *feeds, uint64_t bytes) {
    return feeds->bytes + bytes <= FEED_COMMAND_BYTES_MAX;
}

void feeds_omit_values(struct feeds *feeds) {
    feeds->bytes = FEED_COMMAND_BYTES_MAX + 1;
}

void feeds_limit_values(struct feeds *feeds, uint64_t bytes) {
    if (bytes < FEED_COMMAND_BYTES_MAX && feeds->bytes < FEED_COMMAND_BYTES_MAX - bytes)
        feeds->bytes = FEED_COMMAND_BYTES_MAX - bytes;
}

void feeds_add_element(struct feeds *feeds, struct feed_element element) {
    bool has_room = has_room_for(feeds, feeds->elements.size);
    if (feeds->element_count++ > 0 && !has_room) return;
    put_value(&feeds->elements, element.field, true);
    put_value(&feeds->elements, element.old, has_room);
    put_value(&feeds->elements, element.new, has_room);
}

void feeds_add_change(struct feeds *feeds, uint32_t mask, struct feed_value key,
                      const char *event) {
    struct change_header header = {mask, event, feeds->element_count, feeds->elements.size};
    uint64_t each = ENTRY_BYTES + (key.bytes.size > FEED_VALUE_MAX ? 0 : key.bytes.size);
    uint64_t bytes = header.count * each + header.elements_size;
    if (header.count > 1 && !has_room_for(feeds, bytes)) header.elements_size = 0;
    feeds->bytes += header.elements_size == 0 ? each : bytes;
    buffer_append(&feeds->changes, &header, sizeof(header));
    put_value(&feeds->changes, key, true);
    buffer_append(&feeds->changes, feeds->elements.data, header.elements_size);
    feeds->elements.size = 0;
    feeds->element_count = 0;
}

void feeds_keep_old_string(struct feeds *feeds, uint64_t key_hash, struct feed_value old) {
    if (feeds->has_old_string && feeds->old_string_key == key_hash) return;
    feeds->has_old_string = true;
    feeds->old_string_key = key_hash;
    feeds->old_string.size = 0;
    put_value(&feeds->old_string, old, has_room_for(feeds, 0));
}

bool feeds_take_old_string(struct feeds *feeds, uint64_t key_hash, struct feed_value *old) {
    if (!feeds->has_old_string || feeds->old_string_key != key_hash) return false;
    feeds->has_old_string = false;
    struct bytes kept = buffer_bytes(&feeds->old_string);
    *old = take_value(&kept);
    return true;
}

bool feed_take_change(struct bytes *rest, struct feed_change *change) {
    if (rest->size == 0) return false;
    struct change_header header;
    memcpy(&header, take(rest, sizeof(header)).data, sizeof(header));
    *change =
        (struct feed_change){.feeds = header.feeds, .event = header.event, .count = header.count};
    change->key = take_value(rest);
    change->elements = take(rest, header.elements_size);
    return true;
}

bool feed_take_element(struct bytes *rest, struct feed_element *element) {
    if (rest->size == 0) return false;
    element->field = take_value(rest);
    element->old = take_value(rest);
    element->new = take_value(rest);
    return true;
}

static void empty(struct buffer *buffer) {
    enum { KEPT_MAX = 4 * FEED_VALUE_MAX };
    buffer->size = 0;
    if (buffer->capacity > KEPT_MAX) buffer_clear(buffer);
}

void feeds_forget_changes(struct feeds *feeds) {
    empty(&feeds->changes);
    empty(&feeds->elements);
    feeds->element_count = feeds->bytes = 0;
    feeds->has_old_string = false;
}

/* --- snapshots and digests -------------------------------------------------------------------- */

/* A saved feed is these numbers, 64 bits each, followed by its key and its pattern. */
enum saved_number {
    SAVED_DB,
    SAVED_HAS_VALUES,
    SAVED_LENGTH_MAX,
    SAVED_COUNT,
    SAVED_LAST_MS,
    SAVED_LAST_SEQUENCE,
    SAVED_KEY_SIZE,
    SAVED_PATTERN_SIZE,
    SAVED_NUMBERS,
};

void feeds_save(const struct feeds *feeds, struct buffer *out) {
    for (const struct feed *feed = feeds->at; feed < feeds->at + feeds->count; feed++) {
        const uint64_t numbers[SAVED_NUMBERS] = {
            [SAVED_DB] = feed->db,
            [SAVED_HAS_VALUES] = feed->has_values,
            [SAVED_LENGTH_MAX] = feed->length_max,
            [SAVED_COUNT] = feed->count,
            [SAVED_LAST_MS] = feed->last_ms,
            [SAVED_LAST_SEQUENCE] = feed->last_sequence,
            [SAVED_KEY_SIZE] = feed->key.size,
            [SAVED_PATTERN_SIZE] = feed->pattern.size,
        };
        buffer_append(out, numbers, sizeof(numbers));
        buffer_append_bytes(out, buffer_bytes(&feed->key));
        buffer_append_bytes(out, buffer_bytes(&feed->pattern));
    }
}

static bool load_feed(struct feeds *feeds, struct bytes *rest) {
    uint64_t numbers[SAVED_NUMBERS];
    if (feeds->count == FEEDS_MAX || rest->size < sizeof(numbers)) return false;
    memcpy(numbers, take(rest, sizeof(numbers)).data, sizeof(numbers));
    uint64_t key_size = numbers[SAVED_KEY_SIZE], pattern_size = numbers[SAVED_PATTERN_SIZE];
    if (numbers[SAVED_DB] > UINT8_MAX || numbers[SAVED_HAS_VALUES] > 1 ||
        numbers[SAVED_LENGTH_MAX] == 0 || numbers[SAVED_LENGTH_MAX] > INT64_MAX ||
        numbers[SAVED_LAST_MS] == UINT64_MAX || key_size > FEED_NAME_MAX ||
        pattern_size > FEED_NAME_MAX || key_size + pattern_size > rest->size)
        return false;
    uint8_t db = (uint8_t)numbers[SAVED_DB];
    struct bytes key = take(rest, key_size);
    if (feeds_find(feeds, db, key) >= 0) return false;
    struct feed *feed = feeds_add(feeds, db, key, take(rest, pattern_size));
    feed->has_values = numbers[SAVED_HAS_VALUES] != 0;
    feed->length_max = numbers[SAVED_LENGTH_MAX];
    feed->count = numbers[SAVED_COUNT];
    feed->last_ms = numbers[SAVED_LAST_MS];
    feed->last_sequence = numbers[SAVED_LAST_SEQUENCE];
    return true;
}

bool feeds_load(struct feeds *feeds, struct bytes saved) {
    while (saved.size > 0)
        if (!load_feed(feeds, &saved)) return false;
    return true;
}

uint64_t feeds_digest(const struct feeds *feeds, uint64_t digest) {
    if (feeds->count == 0) return digest;
    struct buffer saved = {0};
    feeds_save(feeds, &saved);
    digest = hash_bytes(buffer_bytes(&saved), digest);
    buffer_clear(&saved);
    return digest;
}
