/* event_classes.h: the letters of notify-keyspace-events: which keyspace events are told, and on
 * which of the two kinds of channels. As a number it is a setting of the cluster (settings.h). */
#pragma once

#include "base/buffer.h"
#include "storages/core/command/levels.h"

enum event_class {
    EVENTS_BY_KEY = 1 << 0,  /* K: on __keyspace@<db>__:<key> */
    EVENTS_BY_NAME = 1 << 1, /* E: on __keyevent@<db>__:<event> */
    EVENT_GENERIC = 1 << 2,
    EVENT_STRING = 1 << 3,
    EVENT_LIST = 1 << 4,
    EVENT_SET = 1 << 5,
    EVENT_HASH = 1 << 6,
    EVENT_SORTED_SET = 1 << 7,
    EVENT_EXPIRED = 1 << 8,
    EVENT_EVICTED = 1 << 9,
    EVENT_STREAM = 1 << 10,
    EVENT_MISS = 1 << 11,
    EVENT_MODULE = 1 << 12,
    EVENT_NEW = 1 << 13,
    EVENTS_OF_REDIS_7 = (1 << 14) - 1, /* The classes below need LEVEL_OF_REDIS_8. */
    EVENT_OVERWRITTEN = 1 << 14,
    EVENT_TYPE_CHANGED = 1 << 15,
    EVENT_ARRAY = 1 << 16, /* Hamok has no arrays; the letter is accepted, like that of modules. */
    SUBKEYS_BY_KEY = 1 << 17, /* subkey_events.h */
    SUBKEYS_BY_NAME = 1 << 18,
    SUBKEYS_BY_FIELD = 1 << 19,
    SUBKEYS_BY_NAME_AND_KEY = 1 << 20,
    EVENTS_ALL = (1 << 21) - 1,
    EVENTS_BY_SUBKEY =
        SUBKEYS_BY_KEY | SUBKEYS_BY_NAME | SUBKEYS_BY_FIELD | SUBKEYS_BY_NAME_AND_KEY,
    /* "A" */
    EVENTS_USUAL = EVENTS_OF_REDIS_7 & ~(EVENTS_BY_KEY | EVENTS_BY_NAME | EVENT_MISS | EVENT_NEW),
    /* Redis prints none of these letters after an "A". */
    EVENTS_HIDDEN_BY_USUAL =
        EVENTS_USUAL | EVENT_ARRAY | EVENT_NEW | EVENT_OVERWRITTEN | EVENT_TYPE_CHANGED,
};

/* In the order in which Redis shows them. */
static const struct event_letter {
    char letter;
    int64_t classes;
} event_letters[] = {
    {'A', EVENTS_USUAL},       {'g', EVENT_GENERIC},
    {'$', EVENT_STRING},       {'l', EVENT_LIST},
    {'s', EVENT_SET},          {'h', EVENT_HASH},
    {'z', EVENT_SORTED_SET},   {'x', EVENT_EXPIRED},
    {'e', EVENT_EVICTED},      {'t', EVENT_STREAM},
    {'d', EVENT_MODULE},       {'a', EVENT_ARRAY},
    {'n', EVENT_NEW},          {'o', EVENT_OVERWRITTEN},
    {'c', EVENT_TYPE_CHANGED}, {'K', EVENTS_BY_KEY},
    {'E', EVENTS_BY_NAME},     {'m', EVENT_MISS},
    {'S', SUBKEYS_BY_KEY},     {'T', SUBKEYS_BY_NAME},
    {'I', SUBKEYS_BY_FIELD},   {'V', SUBKEYS_BY_NAME_AND_KEY},
};

/* The feature level from which the setting may have this value. */
static inline uint32_t event_classes_level(int64_t classes) {
    return (classes & ~(int64_t)EVENTS_OF_REDIS_7) != 0 ? LEVEL_OF_REDIS_8 : LEVEL_OF_MESSAGES;
}

/* False: a letter that there is not. */
static inline bool event_classes_parse(struct bytes text, int64_t *classes) {
    *classes = 0;
    for (size_t i = 0; i < text.size; i++) {
        size_t at = 0;
        while (at < COUNT_OF(event_letters) && event_letters[at].letter != text.data[i])
            at++;
        if (at == COUNT_OF(event_letters)) return false;
        *classes |= event_letters[at].classes;
    }
    return true;
}

static inline void event_classes_print(int64_t classes, struct buffer *text) {
    bool is_usual = (classes & EVENTS_USUAL) == EVENTS_USUAL;
    for (size_t i = 0; i < COUNT_OF(event_letters); i++) {
        int64_t of_letter = event_letters[i].classes;
        bool is_covered = is_usual && i > 0 && (of_letter & EVENTS_HIDDEN_BY_USUAL) != 0;
        if ((classes & of_letter) == of_letter && !is_covered)
            buffer_append_byte(text, event_letters[i].letter);
    }
}
