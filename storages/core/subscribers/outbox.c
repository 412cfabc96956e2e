/* outbox.c: see outbox.h. Letters point to envelopes, and those to texts, by offsets: so all three
 * may grow while a unit goes on. */
#include "storages/core/subscribers/outbox.h"

#include "base/hash.h"

enum { NOTE_BYTES_MAX = 32 << 20, SHARE_FROM_BYTES = 64 << 10 };

struct place {
    size_t at, size;
};

struct envelope {
    enum letter_kind kind;
    bool is_local;
    struct place pattern, channel, text;
};

struct letter_record {
    uint64_t origin, client; /* TO_LIST and the list's offset, if it has several receivers */
    size_t envelope;         /* offset */
};

/* A list is the number of its receivers, then the origin and the client of each: all u64. */
#define TO_LIST UINT64_MAX
enum { RECEIVER_BYTES = 2 * sizeof(uint64_t) };

/* What the two structs count as: fixed, because it decides where a script is stopped. */
enum { ENVELOPE_BYTES = 56, LETTER_BYTES = 24 };

void outbox_clear(struct outbox *outbox) {
    buffer_clear(&outbox->letters);
    buffer_clear(&outbox->envelopes);
    buffer_clear(&outbox->text);
    buffer_clear(&outbox->lists);
    *outbox = (struct outbox){0};
}

static struct place keep(struct outbox *outbox, struct bytes bytes) {
    struct place place = {outbox->text.size, bytes.size};
    buffer_append_bytes(&outbox->text, bytes);
    outbox->message_bytes += bytes.size;
    return place;
}

static struct bytes kept(const struct outbox *outbox, struct place place) {
    return bytes_slice(buffer_bytes(&outbox->text), place.at, place.size);
}

static struct envelope last_envelope(const struct outbox *outbox) {
    struct envelope envelope;
    CHECK(outbox->envelopes.size >= sizeof(envelope));
    memcpy(&envelope, outbox->envelopes.data + outbox->envelopes.size - sizeof(envelope),
           sizeof(envelope));
    return envelope;
}

void outbox_write(struct outbox *outbox, enum letter_kind kind, struct bytes channel,
                  struct bytes text) {
    struct envelope envelope = {.kind = kind, .is_local = outbox->writes_local};
    envelope.channel = keep(outbox, channel);
    envelope.text = keep(outbox, text);
    outbox->message_bytes += ENVELOPE_BYTES;
    buffer_append(&outbox->envelopes, &envelope, sizeof(envelope));
}

void outbox_write_again(struct outbox *outbox, struct bytes pattern) {
    struct envelope envelope = last_envelope(outbox);
    envelope.kind = LETTER_PATTERN_MESSAGE;
    envelope.pattern = keep(outbox, pattern);
    outbox->message_bytes += ENVELOPE_BYTES;
    buffer_append(&outbox->envelopes, &envelope, sizeof(envelope));
}

void outbox_address(struct outbox *outbox, uint64_t origin, uint64_t client) {
    CHECK(outbox->envelopes.size > 0);
    struct letter_record record = {origin, client,
                                   outbox->envelopes.size - sizeof(struct envelope)};
    buffer_append(&outbox->letters, &record, sizeof(record));
    outbox->count++;
    outbox->message_bytes += LETTER_BYTES;
}

/* Drops the last list, which begins at `at`, if an equal one is known. Returns where it is. */
static size_t find_list(struct outbox *outbox, size_t at) {
    struct bytes list = bytes_slice(buffer_bytes(&outbox->lists), at, SIZE_MAX);
    size_t *recent = &outbox->recent_lists[hash_bytes(list, 0) % OUTBOX_RECENT_LISTS];
    if (*recent + list.size <= at &&
        memcmp(outbox->lists.data + *recent, list.data, list.size) == 0)
        outbox->lists.size = at;
    else
        *recent = at;
    return *recent;
}

void outbox_share_receivers(struct outbox *outbox, uint32_t count) {
    if (LIKELY(outbox->letters.size < SHARE_FROM_BYTES) || count < 2) return;
    struct letter_record record = {0};
    size_t first = outbox->letters.size - count * sizeof(record), list = outbox->lists.size;
    buffer_append_u64(&outbox->lists, count);
    for (size_t at = first; at < outbox->letters.size; at += sizeof(record)) {
        memcpy(&record, outbox->letters.data + at, sizeof(record));
        buffer_append_u64(&outbox->lists, record.origin);
        buffer_append_u64(&outbox->lists, record.client);
    }
    record = (struct letter_record){TO_LIST, find_list(outbox, list), record.envelope};
    outbox->letters.size = first;
    buffer_append(&outbox->letters, &record, sizeof(record));
    outbox->count -= count - 1;
}

/* Notes exist on some nodes only, so their memory cannot stop a script. Beyond the limit they are
 * dropped, and clients get one invalidation of all keys instead. */
static bool note(struct outbox *outbox, enum letter_kind kind, struct bytes key, struct bytes text,
                 uint64_t origin, uint64_t client) {
    if (UNLIKELY(outbox->note_bytes > NOTE_BYTES_MAX) && kind != LETTER_USERS) {
        outbox->has_lost_notes = true;
        return false;
    }
    uint64_t message_bytes = outbox->message_bytes;
    outbox_write(outbox, kind, key, text);
    outbox_address(outbox, origin, client);
    outbox->note_bytes += outbox->message_bytes - message_bytes;
    outbox->message_bytes = message_bytes;
    return true;
}

bool outbox_note(struct outbox *outbox, enum letter_kind kind, struct bytes key, uint64_t origin,
                 uint64_t client) {
    return note(outbox, kind, key, (struct bytes){0}, origin, client);
}

void outbox_note_change(struct outbox *outbox, uint8_t db, struct bytes key, uint64_t origin,
                        uint64_t client) {
    (void)note(outbox, LETTER_CHANGED, key, bytes_of(&db, sizeof(db)), origin, client);
}

/* Room that an ordinary unit needs stays. */
static void begin_anew(struct outbox *outbox) {
    struct buffer *buffers[] = {&outbox->letters, &outbox->envelopes, &outbox->text,
                                &outbox->lists};
    for (size_t i = 0; i < COUNT_OF(buffers); i++) {
        buffers[i]->size = 0;
        buffer_trim(buffers[i]);
    }
    outbox->note_bytes = 0;
    outbox->has_lost_notes = false;
}

static bool list_is_only_for(const char *list, uint64_t origin) {
    for (uint64_t i = 0; i < load_u64(list); i++)
        if (load_u64(list + sizeof(uint64_t) + i * RECEIVER_BYTES) != origin) return false;
    return true;
}

bool outbox_is_only_for(const struct outbox *outbox, uint64_t origin) {
    struct letter_record record;
    for (size_t at = 0; at < outbox->letters.size; at += sizeof(record)) {
        memcpy(&record, outbox->letters.data + at, sizeof(record));
        if (record.origin == TO_LIST ? !list_is_only_for(outbox->lists.data + record.client, origin)
                                     : record.origin != origin)
            return false;
    }
    return true;
}

void outbox_take_back(struct outbox *outbox, uint32_t letters) {
    CHECK(letters <= outbox->count);
    outbox->count -= letters;
    outbox->letters.size -= letters * sizeof(struct letter_record);
    if (letters > 0 && outbox->count == 0) begin_anew(outbox);
}

void outbox_advance(struct outbox *outbox, uint64_t before) {
    CHECK(before < outbox->count);
    struct letter_record last;
    char *end = outbox->letters.data + outbox->letters.size;
    char *place = end - (outbox->count - before) * sizeof(last);
    memcpy(&last, end - sizeof(last), sizeof(last));
    memmove(place + sizeof(last), place, (size_t)(end - place) - sizeof(last));
    memcpy(place, &last, sizeof(last));
}

/* Fills in the list's next receiver. True if that was the last one. */
static bool take_receiver(struct outbox *outbox, struct letter_record *record) {
    const char *list = outbox->lists.data + record->client;
    const char *receiver = list + sizeof(uint64_t) + outbox->taken_from_list * RECEIVER_BYTES;
    record->origin = load_u64(receiver);
    record->client = load_u64(receiver + sizeof(uint64_t));
    if (++outbox->taken_from_list == load_u64(list)) outbox->taken_from_list = 0;
    return outbox->taken_from_list == 0;
}

bool outbox_take(struct outbox *outbox, struct letter *letter) {
    if (outbox->count == 0) {
        bool has_lost_notes = outbox->has_lost_notes;
        begin_anew(outbox);
        if (has_lost_notes) *letter = (struct letter){.kind = LETTER_FLUSHED};
        return has_lost_notes;
    }
    struct letter_record record;
    struct envelope envelope;
    size_t at = outbox->letters.size - outbox->count * sizeof(record);
    memcpy(&record, outbox->letters.data + at, sizeof(record));
    memcpy(&envelope, outbox->envelopes.data + record.envelope, sizeof(envelope));
    if (LIKELY(record.origin != TO_LIST) || take_receiver(outbox, &record)) outbox->count--;
    *letter = (struct letter){.origin = record.origin,
                              .client = record.client,
                              .kind = envelope.kind,
                              .is_local = envelope.is_local,
                              .pattern = kept(outbox, envelope.pattern),
                              .channel = kept(outbox, envelope.channel),
                              .text = kept(outbox, envelope.text)};
    return true;
}

void letter_reply(struct reply *reply, const struct letter *letter) {
    static const char *const words[] = {[LETTER_MESSAGE] = "message",
                                        [LETTER_PATTERN_MESSAGE] = "pmessage",
                                        [LETTER_SHARDED_MESSAGE] = "smessage",
                                        [LETTER_SHARDED_END] = "sunsubscribe"};
    bool by_pattern = letter->kind == LETTER_PATTERN_MESSAGE;
    reply_push(reply, by_pattern ? 4 : 3);
    reply_bulk_text(reply, words[letter->kind]);
    if (by_pattern) reply_bulk(reply, letter->pattern);
    reply_bulk(reply, letter->channel);
    if (letter->kind == LETTER_SHARDED_END)
        reply_integer(reply, load_u32(letter->text.data));
    else
        reply_bulk(reply, letter->text);
}
