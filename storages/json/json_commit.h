/* json_commit.h: checks the plan of a write, applies it, and emits its effect.
 *
 * RedisJSON evaluates some paths differently, and has faults in arithmetic. So a Redis replica
 * never gets the client's path. It gets a path of names and indexes, usually with JSON.SET of the
 * new value there. If several values change, that is the innermost container around them. */
#pragma once

#include "storages/json/json_call.h"

/* Notes a value that the command counts as changed, whether or not an edit alters it. */
void json_touch(struct json_call *json, struct json_value value);

/* A command that repeats the change of the one touched value on a replica. */
struct json_effect {
    const char *name;         /* NULL: use JSON.SET */
    struct bytes selector;    /* follows the value's path */
    const struct bytes *args; /* follow the path */
    uint32_t count;
};

/* Completes the plan, and checks the limits for it. *size is that of the new text. */
bool json_admit(struct json_call *json, const struct json_effect *effect, uint64_t *size) MUST_USE;

/* Applies an admitted plan, if it has touched anything. An absent key is created. */
void json_apply(struct json_call *json, const char *event, const struct json_effect *effect);
/* The same on a document that belongs to no key, which it may replace. */
struct json_document *json_apply_to(struct json_call *json, struct json_document *document);

/* json_admit() and json_apply(). `effect` may be NULL. */
void json_commit(struct json_call *json, const char *event, const struct json_effect *effect);

/* Appends `["name"]` or `[index]`. False if RedisJSON would misread the name. */
bool json_append_selector(struct buffer *path, struct json_value container,
                          const struct json_item *item) MUST_USE;

/* command.most_growth for the commands whose path is their second argument. */
uint64_t json_most_growth(const struct storages *storages, const struct item *item,
                          const struct bytes *args, uint32_t count, uint64_t all_arguments);
