/* scenario_messages.c: the names of the fields come from RAFT_MESSAGES. */
#include "scenario_messages.h"

#include <stdio.h>
#include <stdlib.h>

#include "raft/core/raft_internal.h"

enum { FIELDS_MAX = 8, SENT_ENTRIES_MAX = 16 };

#define FIELD_NAME(field) #field,
#define FIELD_ROW(NAME, name, fields) [RAFT_##NAME] = {fields NULL},
static const char *const field_names[RAFT_MESSAGE_TYPES][FIELDS_MAX] = {
    RAFT_MESSAGES(FIELD_ROW, FIELD_NAME)};

enum raft_message_type scenario_message_type(const char *name) {
    for (enum raft_message_type type = RAFT_MESSAGE_NONE; type < RAFT_MESSAGE_TYPES; type++)
        if (strcmp(raft_message_name(type), name) == 0) return type;
    return RAFT_MESSAGE_NONE;
}

static bool names(const char *word, const char *name) {
    size_t size = strlen(name);
    return strncmp(word, name, size) == 0 && (word[size] == '=' || word[size] == '>');
}

static const char *value_of(const char *word) {
    return word + strcspn(word, "=>") + 1;
}

/* NULL if the word names no field of this message. */
static uint64_t *field_of(struct raft_message *message, const char *word) {
    if (names(word, "term")) return &message->term;
    for (size_t i = 0; field_names[message->type][i] != NULL; i++)
        if (names(word, field_names[message->type][i])) return (uint64_t *)&message->as + i;
    return NULL;
}

enum scenario_match scenario_letter_match(const struct box_letter *letter, const char *condition) {
    struct raft_message message;
    struct entry entries[RAFT_APPEND_ENTRIES_MAX];
    CHECK(raft_message_decode(bytes_of(letter->chunk->data, letter->chunk->used), letter->chunk,
                              &message, entries, RAFT_APPEND_ENTRIES_MAX) == ERROR_NONE);
    uint64_t entry_count = message.entry_count;
    const uint64_t *found =
        names(condition, "entries") ? &entry_count : field_of(&message, condition);
    if (found == NULL) return SCENARIO_NO_SUCH_FIELD;
    uint64_t value = strtoull(value_of(condition), NULL, 10);
    bool matches = strchr(condition, '>') != NULL ? *found > value : *found == value;
    return matches ? SCENARIO_MATCHES : SCENARIO_DIFFERS;
}

/* Continues the receiver's log with entries of these terms ("1,1,2"), as `log` would write them. */
static void add_entries(const struct raft *receiver, struct raft_message *append, const char *terms,
                        struct entry *entries) {
    uint64_t index = append->as.append.previous_index, hash = 0;
    (void)raft_log_hash(&receiver->log, index, &hash);
    append->as.append.previous_hash = hash;
    if (append->as.append.previous_term == 0)
        append->as.append.previous_term = raft_term_at(receiver, index);
    append->entries = entries;
    while (*terms != '\0') {
        CHECK(append->entry_count < SENT_ENTRIES_MAX);
        char *end, body[32];
        unsigned long long term = strtoull(terms, &end, 10);
        terms = end + (*end == ',');
        (void)snprintf(body, sizeof(body), "t%llu", term);
        struct entry entry = raft_create_entry(ENTRY_DATA, bytes_of_text(body));
        entry_seal(entry.image, term, ++index, 0, hash);
        hash = entry_hash(entry.image);
        entries[append->entry_count++] = entry;
    }
}

const char *scenario_send(struct box *box, uint32_t receiver, struct raft_message message,
                          const char *const *words, uint32_t word_count) {
    const struct raft *raft = box->nodes[receiver].raft;
    const char *terms = "";
    message.to = receiver;
    message.term = raft_term(raft);
    for (uint32_t i = 0; i < word_count; i++) {
        uint64_t *field = field_of(&message, words[i]);
        const char *value = value_of(words[i]);
        if (field != NULL)
            *field = strcmp(value, "asked") == 0 ? raft->nonce : strtoull(value, NULL, 10);
        else if (names(words[i], "to"))
            message.to = (uint32_t)strtoul(value + 1, NULL, 10);
        else if (names(words[i], "entries") && message.type == RAFT_APPEND)
            terms = value;
        else
            return words[i];
    }
    struct entry entries[SENT_ENTRIES_MAX];
    if (message.type == RAFT_APPEND) add_entries(raft, &message, terms, entries);
    box_step(box, receiver, (struct raft_event){.type = RAFT_EVENT_MESSAGE, .message = &message});
    for (uint32_t i = 0; i < message.entry_count; i++)
        chunk_release(entries[i].chunk);
    return NULL;
}
