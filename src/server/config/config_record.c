/* config_record.c: see config_record.h. Each line of the encoding has a word and two numbers:
 *
 *   cluster HASH FORMAT
 *   position STARTED SEEN       for each scope
 *   NAME VALUE IS_UNSETTLED     for each item
 *   end 0 0
 *
 * Release 0.22 reads and writes only those. Release 0.23 adds:
 *
 *   tracked IS_TRACKED 0
 *   NAME OVERRODE FLAGS         for each item that has either, followed by
 *   replaced VALUE 0            with IS_REPLACED
 *   kept VALUE 0, since SINCE IS_TRACKED, and drop VALUE BASIS, with IS_KEPT
 *   end 0 0
 *
 * Later ones add:
 *
 *   passwords DEFAULT_PASSWORDS DEFAULT_IS_OFF
 *   state HASH 0                for each state
 *   overwritten HASH 0          for each such line
 *   NAME WANTED PARTS           for each skipped edit
 *   end 0 0
 *
 * Each release ignores what follows its last "end". */
#include "src/server/config/config_record.h"

#include "base/config/config_text.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/table.h"

enum { FORMAT = 1 };
enum { IS_KEPT = 1, IS_REPLACED = 2 };

static struct bytes key_of_item(const void *entry) {
    const struct config_item *item = entry;
    return bytes_of(&item->hash, sizeof(item->hash));
}

void config_record_clear(struct config_record *record) {
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        buffer_clear(&config_record_at(record, i)->name);
        memory_release(config_record_at(record, i));
    }
    table_destroy(record->items);
    buffer_clear(&record->states);
    buffer_clear(&record->overwritten);
    *record = (struct config_record){0};
}

uint32_t config_record_count(const struct config_record *record) {
    return record->items == NULL ? 0 : table_size(record->items);
}

struct config_item *config_record_at(const struct config_record *record, uint32_t index) {
    return table_at(record->items, index);
}

struct config_item *config_record_item(struct config_record *record, struct bytes name) {
    if (record->items == NULL) record->items = table_create(key_of_item, 0);
    struct config_item *item = config_record_find(record, hash_bytes(name, 0));
    if (item != NULL) return item;
    item = memory_allocate_zeroed(sizeof(*item));
    buffer_append_bytes(&item->name, name);
    item->hash = hash_bytes(name, 0);
    (void)table_add(record->items, item);
    return item;
}

struct config_item *config_record_find(const struct config_record *record, uint64_t hash) {
    return record->items == NULL ? NULL : table_get(record->items, bytes_of(&hash, sizeof(hash)));
}

uint64_t config_record_current(const struct config_record *record, struct bytes name) {
    const struct config_item *item = config_record_find(record, hash_bytes(name, 0));
    return item == NULL ? 0 : item->current;
}

void config_hashes_add(struct buffer *hashes, uint64_t hash) {
    buffer_append(hashes, &hash, sizeof(hash));
}

bool config_hashes_have(const struct buffer *hashes, uint64_t hash) {
    for (size_t at = 0; at < hashes->size; at += sizeof(hash))
        if (memcmp(hashes->data + at, &hash, sizeof(hash)) == 0) return true;
    return false;
}

/* --- encoding --------------------------------------------------------------------------------- */

struct line {
    struct bytes word;
    uint64_t first, second;
};

static void put_number(struct buffer *out, uint64_t number) {
    buffer_append_byte(out, ' ');
    char *at = buffer_reserve(out, NUMBER_TEXT_MAX);
    out->size += number_print_u64(at, number);
}

static void put_line(struct buffer *out, struct line line) {
    config_print_quoted(out, line.word);
    put_number(out, line.first);
    put_number(out, line.second);
    buffer_append_byte(out, '\n');
}

static void put_hashes(struct buffer *out, struct bytes word, const struct buffer *hashes) {
    const uint64_t *at = (const void *)hashes->data;
    for (size_t i = 0; i < hashes->size / sizeof(*at); i++)
        put_line(out, (struct line){word, at[i], 0});
}

static void put_states(const struct config_record *record, struct buffer *out) {
    put_line(out,
             (struct line){BYTES("passwords"), record->default_passwords, record->default_is_off});
    put_hashes(out, BYTES("state"), &record->states);
    put_hashes(out, BYTES("overwritten"), &record->overwritten);
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        if (item->skipped.parts != 0)
            put_line(out, (struct line){buffer_bytes(&item->name), item->skipped.wanted,
                                        item->skipped.parts});
    }
    put_line(out, (struct line){.word = BYTES("end")});
}

void config_record_encode(const struct config_record *record, struct buffer *out) {
    put_line(out, (struct line){BYTES("cluster"), record->cluster, FORMAT});
    for (int i = 0; i < EDIT_SCOPES; i++)
        put_line(out, (struct line){BYTES("position"), record->positions[i].started,
                                    record->positions[i].seen});
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        if (item->value != 0 || item->is_unsettled)
            put_line(out,
                     (struct line){buffer_bytes(&item->name), item->value, item->is_unsettled});
    }
    put_line(out, (struct line){.word = BYTES("end")});
    put_line(out, (struct line){BYTES("tracked"), record->is_tracked, 0});
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        uint64_t flags =
            (item->kept.is_set ? IS_KEPT : 0u) | (item->replaced.is_set ? IS_REPLACED : 0u);
        if (flags != 0 || item->overrode != 0)
            put_line(out, (struct line){buffer_bytes(&item->name), item->overrode, flags});
        if (item->replaced.is_set)
            put_line(out, (struct line){BYTES("replaced"), item->replaced.value, 0});
        if (!item->kept.is_set) continue;
        put_line(out, (struct line){BYTES("kept"), item->kept.value, 0});
        put_line(out, (struct line){BYTES("since"), item->kept.since, item->kept.is_tracked});
        put_line(out, (struct line){BYTES("drop"), item->drop.value, item->drop.basis});
    }
    put_line(out, (struct line){.word = BYTES("end")});
    put_states(record, out);
}

static bool take_line(struct bytes *rest, struct config_words *words, struct line *line) {
    struct bytes text;
    if (!config_next_line(rest, &text) || !config_split(text, words) || words->count != 3)
        return false;
    line->word = words->at[0];
    return number_parse_u64(words->at[1], &line->first) &&
           number_parse_u64(words->at[2], &line->second);
}

static bool take_states(struct bytes text, struct config_words *words,
                        struct config_record *record) {
    struct line line;
    if (!take_line(&text, words, &line)) return false;
    record->default_passwords = line.first;
    record->default_is_off = line.second != 0;
    while (take_line(&text, words, &line)) {
        if (bytes_equal(line.word, BYTES("end"))) return true;
        if (bytes_equal(line.word, BYTES("state")))
            config_hashes_add(&record->states, line.first);
        else if (bytes_equal(line.word, BYTES("overwritten")))
            config_hashes_add(&record->overwritten, line.first);
        else
            config_record_item(record, line.word)->skipped =
                (struct skipped_edit){.parts = line.second, .wanted = line.first};
    }
    return false;
}

static bool take_kept_lines(struct bytes text, struct config_words *words,
                            struct config_record *record) {
    struct line line, replaced, kept, since, drop;
    if (!take_line(&text, words, &line)) return false;
    record->is_tracked = line.first != 0;
    while (take_line(&text, words, &line)) {
        if (bytes_equal(line.word, BYTES("end")))
            return text.size == 0 || take_states(text, words, record);
        struct config_item *item = config_record_item(record, line.word);
        item->overrode = line.first;
        if ((line.second & IS_REPLACED) != 0) {
            if (!take_line(&text, words, &replaced)) return false;
            item->replaced = (struct replaced_line){true, replaced.first};
        }
        if ((line.second & IS_KEPT) == 0) continue;
        if (!take_line(&text, words, &kept) || !take_line(&text, words, &since) ||
            !take_line(&text, words, &drop))
            return false;
        item->kept = (struct kept_line){true, since.second != 0, kept.first, since.first};
        item->drop = (struct dropped_line){drop.first, drop.second};
    }
    return false;
}

static bool take_lines(struct bytes text, struct config_words *words,
                       struct config_record *record) {
    struct line line;
    if (!take_line(&text, words, &line) || line.second != FORMAT) return false;
    record->cluster = line.first;
    for (int i = 0; i < EDIT_SCOPES; i++) {
        if (!take_line(&text, words, &line)) return false;
        record->positions[i] = (struct edit_position){.started = line.first, .seen = line.second};
    }
    while (take_line(&text, words, &line)) {
        if (bytes_equal(line.word, BYTES("end")))
            return text.size == 0 || take_kept_lines(text, words, record);
        struct config_item *item = config_record_item(record, line.word);
        item->value = line.first;
        item->is_unsettled = line.second != 0;
    }
    return false;
}

bool config_record_decode(struct bytes text, struct config_record *record) {
    struct config_words words = {0};
    bool is_valid = take_lines(text, &words, record);
    config_words_clear(&words);
    if (!is_valid) config_record_clear(record);
    return is_valid;
}
