/* edit_history.c: see edit_history.h. */
#include "storages/core/structures/edit_history.h"

#include "base/hash.h"

enum edit_verdict edit_history_check(const struct edit_history *history, struct edit edit,
                                     struct edit_position position) {
    const struct edit *edits = (const struct edit *)(const void *)history->edits.data;
    size_t left = history->edits.size / sizeof(edit);
    bool is_latest = true;
    for (uint64_t number = history->count; left > 0 && number > position.started; number--) {
        const struct edit *other = &edits[--left];
        if (other->item != edit.item) continue;
        if (other->value == edit.value) return is_latest ? EDIT_REPEATED : EDIT_OUTDATED;
        /* The author crashed before it recorded that edit, and its files have changed again. */
        if (other->author == edit.author) return EDIT_NEW;
        if (number > position.seen) return EDIT_OUTDATED;
        is_latest = false;
    }
    return EDIT_NEW;
}

struct edit *edit_history_at(const struct edit_history *history, uint64_t number) {
    size_t kept = history->edits.size / sizeof(struct edit);
    if (number > history->count || history->count - number >= kept) return NULL;
    return (struct edit *)(void *)history->edits.data + (kept - 1 - (history->count - number));
}

const struct edit *edit_history_latest(const struct edit_history *history, uint64_t item,
                                       uint64_t after) {
    for (uint64_t number = history->count; number > after; number--) {
        const struct edit *edit = edit_history_at(history, number);
        if (edit == NULL || edit->item == item) return edit;
    }
    return NULL;
}

void edit_history_add(struct edit_history *history, struct edit edit) {
    if (history->edits.size == EDIT_HISTORY_MAX * sizeof(edit))
        buffer_consume(&history->edits, sizeof(edit));
    buffer_append(&history->edits, &edit, sizeof(edit));
    history->count++;
}

void edit_history_clear(struct edit_history *history) {
    buffer_clear(&history->edits);
    buffer_clear(&history->removals.rows);
    history->count = 0;
}

bool edit_history_set(struct edit_history *history, uint64_t count, struct bytes edits) {
    uint64_t kept = count < EDIT_HISTORY_MAX ? count : EDIT_HISTORY_MAX;
    if (count > INT64_MAX || edits.size != kept * sizeof(struct edit)) return false;
    edit_history_clear(history);
    history->count = count;
    buffer_append_bytes(&history->edits, edits);
    return true;
}

uint64_t edit_history_digest(const struct edit_history *history, uint64_t digest) {
    if (history->removals.rows.size > 0)
        digest = hash_bytes(buffer_bytes(&history->removals.rows), digest);
    if (history->count == 0) return digest;
    return hash_bytes(buffer_bytes(&history->edits), hash_chain(digest, history->count));
}
