/* feed_commands.c: RAFT FEED CREATE, DROP and LIST. */
#include "storages/generic/feed_commands.h"

#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

struct definition {
    struct bytes key, pattern;
    int64_t length_max;
    bool has_pattern, has_values;
};

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool parse_definition(struct command_call *call, struct definition *wanted) {
    *wanted = (struct definition){.key = call->args[3], .has_values = true};
    for (uint32_t at = 4; at < call->count; at++) {
        bool has_value = at + 1 < call->count;
        if (has_value && command_option(call, at, "match")) {
            wanted->pattern = call->args[++at];
            wanted->has_pattern = true;
        } else if (has_value && command_option(call, at, "maxlen")) {
            if (!command_at_least(call, ++at, 1, "ERR MAXLEN must be a positive integer",
                                  &wanted->length_max))
                return false;
        } else if (command_option(call, at, "novalues")) {
            wanted->has_values = false;
        } else {
            return refuse(call, REPLY_SYNTAX_ERROR);
        }
    }
    if (!wanted->has_pattern || wanted->length_max == 0)
        return refuse(call, "ERR a feed needs MATCH pattern and MAXLEN count");
    if (wanted->key.size <= FEED_NAME_MAX && wanted->pattern.size <= FEED_NAME_MAX) return true;
    reply_error_format(call->reply, "ERR the key and the pattern of a feed are limited to %d bytes",
                       FEED_NAME_MAX);
    return false;
}

static bool allows(const struct command_call *call, uint8_t db, struct acl_indirect keys) {
    struct acl_request request = {
        .command = call->command, .args = call->args, .count = call->count, .db = db};
    return storages_allows_indirect(call->storages, call->registry, call->user, &request, keys);
}

/* A feed copies other keys' values to a key of the user's choice, and trims that key. */
static bool may_create(struct command_call *call, struct bytes key) {
    struct acl_indirect keys = {.reads_all = true};
    if (!allows(call, call->db, keys))
        return refuse(call, "NOPERM creating a feed requires read permission for all keys");
    /* Older levels accept the two permissions from different selectors. */
    keys.reads_all = call->storages->level >= LEVEL_OF_INDIRECT_ACCESS;
    keys.written = &key;
    return allows(call, call->db, keys) ||
           refuse(call, "NOPERM creating a feed requires write permission for its key");
}

static bool may_drop(struct command_call *call) {
    return call->storages->level < LEVEL_OF_INDIRECT_ACCESS ||
           allows(call, call->db, (struct acl_indirect){.written = &call->args[3]}) ||
           refuse(call, "NOPERM dropping a feed requires write permission for its key");
}

static bool has_room(struct command_call *call, struct bytes key) {
    const struct storages *storages = call->storages;
    const struct item *item = keyspace_physical(storages, call->db, key);
    if (call->db >= storages->settings.databases)
        return refuse(call, "ERR DB index is out of range");
    if (call->db != 0 && storages->settings.cluster_enabled != 0)
        return refuse(call, REPLY_OTHER_DATABASE);
    if (storages->shards != NULL)
        return refuse(call, "ERR change feeds are not available in a cluster of several shards");
    if (feeds_find(&storages->feeds, call->db, key) >= 0)
        return refuse(call, "BUSYFEED this key already has a feed");
    if (item != NULL && !keyspace_has_expired(storages, item) && item_type(item) != ITEM_STREAM)
        return refuse(call, REPLY_WRONG_TYPE);
    if (storages->feeds.count < FEEDS_MAX) return true;
    reply_error_format(call->reply, "ERR a cluster can have at most %d feeds", FEEDS_MAX);
    return false;
}

static void note_definitions(struct storages *storages) {
    storages_mix_digest(storages, feeds_digest(&storages->feeds, 0));
}

static void create(struct command_call *call) {
    struct definition wanted;
    if (!parse_definition(call, &wanted) || !may_create(call, wanted.key) ||
        !has_room(call, wanted.key))
        return;
    struct feed *feed = feeds_add(&call->storages->feeds, call->db, wanted.key, wanted.pattern);
    feed->length_max = (uint64_t)wanted.length_max;
    feed->has_values = wanted.has_values;
    note_definitions(call->storages);
    reply_ok(call->reply);
}

static void drop(struct command_call *call) {
    if (!may_drop(call)) return;
    int index = feeds_find(&call->storages->feeds, call->db, call->args[3]);
    if (index >= 0) {
        feeds_remove(&call->storages->feeds, index);
        note_definitions(call->storages);
    }
    reply_integer(call->reply, index >= 0);
}

static void list(struct command_call *call) {
    const struct feeds *feeds = &call->storages->feeds;
    struct reply *reply = call->reply;
    size_t mark = reply_deferred_open(reply);
    uint32_t listed = 0;
    for (const struct feed *feed = feeds->at; feed < feeds->at + feeds->count; feed++) {
        if (!allows(call, feed->db, (struct acl_indirect){0})) continue;
        listed++;
        reply_map(reply, 6);
        reply_bulk_text(reply, "key");
        reply_bulk(reply, buffer_bytes(&feed->key));
        reply_bulk_text(reply, "db");
        reply_integer(reply, feed->db);
        reply_bulk_text(reply, "match");
        reply_bulk(reply, buffer_bytes(&feed->pattern));
        reply_bulk_text(reply, "maxlen");
        reply_integer(reply, (int64_t)feed->length_max);
        reply_bulk_text(reply, "values");
        reply_integer(reply, feed->has_values);
        reply_bulk_text(reply, "n");
        reply_integer(reply, (int64_t)feed->count);
    }
    reply_deferred_array(reply, mark, listed);
}

bool storages_restore_feeds(struct storages *storages, struct bytes saved) {
    return feeds_load(&storages->feeds, saved);
}

static void run_feed(struct command_call *call) {
    if (call->count >= 4 && command_option(call, 2, "create"))
        create(call);
    else if (call->count == 4 && command_option(call, 2, "drop"))
        drop(call);
    else if (call->count == 3 && command_option(call, 2, "list"))
        list(call);
    else
        reply_error(call->reply, "ERR syntax error. Try RAFT HELP.");
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_FEED,
     .name = "raft|feed",
     .scope = SCOPE_REFUSED,
     .run = run_feed,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "create drop",
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Create, drop or list the feeds that append changes of keys to a stream",
     .arguments = "o:action(b:create=CREATE(s:key p:pattern=MATCH i:count=MAXLEN "
                  "t:novalues=NOVALUES?) s:key=DROP t:list=LIST)"},
};

const struct command_family feed_family = {commands, COUNT_OF(commands)};
