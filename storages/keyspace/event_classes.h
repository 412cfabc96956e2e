/* event_classes.h: the letters of notify-keyspace-events: which keyspace events are told, and on
 * which of the two kinds of channels. As a number it is a setting of the cluster (settings.h). */
#pragma once

#include "base/buffer.h"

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
    EVENTS_ALL = (1 << 14) - 1,
    /* "A" */
    EVENTS_USUAL = EVENTS_ALL & ~(EVENTS_BY_KEY | EVENTS_BY_NAME | EVENT_MISS | EVENT_NEW),
};

/* In the order in which Redis shows them; the first stands for all below it but the last three and
 * EVENT_NEW, which it hides. */
static const struct event_letter {
    char letter;
    int64_t classes;
} event_letters[] = {
    {'A', EVENTS_USUAL},  {'g', EVENT_GENERIC},  {'$', EVENT_STRING},     {'l', EVENT_LIST},
    {'s', EVENT_SET},     {'h', EVENT_HASH},     {'z', EVENT_SORTED_SET}, {'x', EVENT_EXPIRED},
    {'e', EVENT_EVICTED}, {'t', EVENT_STREAM},   {'d', EVENT_MODULE},     {'n', EVENT_NEW},
    {'K', EVENTS_BY_KEY}, {'E', EVENTS_BY_NAME}, {'m', EVENT_MISS},
};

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
        bool is_covered = is_usual && i > 0 && (of_letter & (EVENTS_USUAL | EVENT_NEW)) != 0;
        if ((classes & of_letter) == of_letter && !is_covered)
            buffer_append_byte(text, event_letters[i].letter);
    }
}
