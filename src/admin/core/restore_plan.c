/* restore_plan.c: see restore_plan.h. */
#include "src/admin/core/restore_plan.h"

#include <stdio.h>

#include "src/admin/core/text.h"

enum { LEVEL_OF_BARRIER = 25 };

PRINTF_LIKE(3, 4)
static bool refuse(struct restore_obstacle *obstacle, const char *next, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(obstacle->text, sizeof(obstacle->text), format, arguments);
    va_end(arguments);
    obstacle->next = next;
    obstacle->command = NULL;
    return true;
}

/* 0 if it is absent. A few of these can be added without an overflow. */
static int64_t size_field(struct bytes lines, const char *name) {
    int64_t size = text_number(text_field(lines, name));
    return size < 0 || size > INT64_MAX / 8 ? 0 : size;
}

/* The leader knows the smallest member even if that is down. The estimate may be too high, and a
 * full cluster must accept its own backup, so the cluster itself decides close cases. */
static bool lacks_memory(const struct node *node, struct bytes leader_info, struct bytes facts,
                         struct restore_obstacle *obstacle) {
    int64_t needed = size_field(facts, "memory_bytes");
    int64_t limit = size_field(leader_info, "raft_memory_limit_bytes");
    return node->id == size_field(leader_info, "raft_memory_limit_node") && limit > 0 &&
           needed > limit &&
           refuse(obstacle, "give that node more memory, or choose a smaller file",
                  "the file's data needs about %lld MB of memory, and %s has %lld MB",
                  megabytes(needed), node->name, megabytes(limit));
}

/* The file goes into the log, and then into a snapshot. The safety backup needs a snapshot of the
 * present data. A node frees its history and its old log when it needs the space. */
static bool lacks_disk(const struct node *node, struct bytes facts,
                       struct restore_obstacle *obstacle) {
    if (node->disk_free_bytes < 0 || facts.size == 0) return false;
    struct bytes info = buffer_bytes(&node->answer->info);
    int64_t needed = 2 * size_field(facts, "bytes"), present = size_field(info, "snapshot_bytes");
    if (needed < present) needed = present;
    int64_t room = size_field(info, "disk_free_bytes") + size_field(info, "raft_history_bytes") +
                   size_field(info, "raft_log_bytes");
    return needed > room && refuse(obstacle, "free space on that machine, or enlarge its volume",
                                   "the restore needs %lld MB of disk space, and %s has %lld MB",
                                   megabytes(needed), node->name, megabytes(room));
}

static bool refuse_with(struct restore_obstacle *obstacle, const char *next, const char *command,
                        const char *text) {
    refuse(obstacle, next, "%s", text);
    obstacle->command = command;
    return true;
}

static bool moves_slots(const struct answer *leader) {
    return answer_number(leader, "cluster_migrations_open") > 0 ||
           text_is(text_field(buffer_bytes(&leader->rebalance), "state"), "running");
}

bool restore_find_obstacle(const struct view *view, const struct bytes *infos,
                           struct restore_obstacle *obstacle) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->level >= 0 && node->level < LEVEL_OF_BARRIER)
            return refuse(obstacle,
                          "finish the upgrade first, or use the hamok of the older release",
                          "%s has not been upgraded", node->name);
    struct bytes source = text_field(infos[0], "source_state");
    if (source.size > 0 && !text_is(source, "none"))
        return refuse_with(obstacle, "run first: ", "cut-over",
                           "the cluster follows a Redis, which owns its data");
    bool is_moving = false, is_unfinished = false;
    int64_t slots = 0;
    for (size_t i = 0; i < view->shard_count; i++) {
        const struct answer *leader = view->shards[i].reporter;
        struct bytes line = answer_field(leader, "own_shard");
        slots += line.size == 0 ? SLOT_COUNT : (uint16_t)text_number(text_part(line, "slots"));
        is_moving |= moves_slots(leader);
        is_unfinished |= !text_is(text_field(infos[i], "restore_state"), "none");
    }
    /* An unfinished restore stops the moves, so they would never end. */
    if (is_moving && !is_unfinished)
        return refuse_with(obstacle, "wait until they have moved, or cancel that. See: ", "status",
                           "slots are moving between shards");
    return slots != SLOT_COUNT && refuse_with(obstacle, "give each slot an owner. See: ", "status",
                                              "the shards do not serve all slots");
}

bool restore_find_misfit(const struct view *view, size_t shard, struct bytes info,
                         struct bytes facts, struct restore_obstacle *obstacle) {
    if (text_is(text_field(facts, "one_shard"), "yes"))
        return refuse(obstacle, "name the directory with the files shard-*.rdb of all shards",
                      "the file has the keys of only one shard");
    if (view->shards[shard].line.size > 0 && size_field(facts, "indexes") > 0)
        return refuse(obstacle,
                      "restore it into a single group, or remove them with: hamok-server "
                      "--convert-dump IN OUT --for redis-8 --keep-modules json,bloom,timeseries",
                      "the file has search indexes, which shards cannot hold");
    struct bytes state = text_field(info, "restore_state");
    const struct node *first = view->nodes + view->shards[shard].first;
    for (const struct node *node = first; node < first + view->shards[shard].count; node++) {
        if (lacks_memory(node, info, facts, obstacle)) return true;
        /* Without data there is nothing to lose, and the failed attempt may still occupy space. */
        if (!text_is(state, "incomplete") && !text_is(state, "loaded") &&
            lacks_disk(node, facts, obstacle))
            return true;
    }
    return false;
}

struct bytes restore_slots(const struct view *view, size_t shard) {
    struct bytes line = answer_field(view->shards[shard].reporter, "own_shard");
    return line.size == 0 ? BYTES("0-16383") : text_part(line, "slot_ranges");
}

bool restore_has_slots(const uint8_t owners[static SLOT_COUNT], size_t shard, struct bytes ranges) {
    for (int first = 0, last = 0; first < SLOT_COUNT; first = ++last) {
        while (last + 1 < SLOT_COUNT && owners[last + 1] == owners[first])
            last++;
        char text[24];
        struct bytes range;
        snprintf(text, sizeof(text), "%d-%d", first, last);
        if (owners[first] == shard && !(text_split(&ranges, ' ', &range) && text_is(range, text)))
            return false;
    }
    return ranges.size == 0;
}

static bool has_word(struct bytes words, struct bytes wanted) {
    for (struct bytes word; text_split(&words, ' ', &word);)
        if (bytes_equal(word, wanted)) return true;
    return false;
}

/* Every machine has the loopback addresses, so those prove nothing. */
enum restore_origin restore_find_origin(const struct view *view,
                                        const struct backup_description *description) {
    bool has_own_id = false, shares_address = false;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool has_id = node->answer != NULL && node->answer->status.size > 0;
        if (has_id && has_word(description->ids, answer_group(node->answer)))
            return ORIGIN_THIS_CLUSTER;
        has_own_id |= has_id;
        shares_address |=
            !address_is_loopback(&node->address) &&
            has_word(description->addresses, bytes_of_text(address_text(&node->address).text));
    }
    if (!has_own_id || description->ids.size == 0) return ORIGIN_UNKNOWN;
    return shares_address ? ORIGIN_SAME_ADDRESS : ORIGIN_OTHER_CLUSTER;
}

struct age restore_age(int64_t seconds) {
    static const struct age units[] = {{86400, "days"}, {3600, "hours"}, {60, "minutes"}};
    for (size_t i = 0; i < COUNT_OF(units); i++)
        if (seconds >= 2 * units[i].count)
            return (struct age){seconds / units[i].count, units[i].unit};
    return (struct age){seconds < 0 ? 0 : seconds, "seconds"};
}

/* A load ends when a member is exhausted, which is 6 MB and 1/96 of its memory beyond full. The
 * pieces in flight need a part of that. */
bool restore_risks_data(struct bytes info, struct bytes facts) {
    enum { EXCESS_BYTES = 2 << 20, EXCESS_SHARE = 128 };
    struct bytes headroom = text_field(info, "raft_memory_headroom_bytes");
    int64_t excess_max = EXCESS_BYTES + size_field(info, "raft_memory_limit_bytes") / EXCESS_SHARE;
    return text_skip(&headroom, "-") && text_number(headroom) > excess_max &&
           size_field(facts, "memory_bytes") > size_field(info, "used_memory") / 2;
}

enum restore_outcome restore_outcome(struct bytes info, int64_t id, bool has_resumed) {
    struct bytes result = text_field(info, "restore_result");
    int64_t latest = text_number(text_field(info, "restore_id"));
    if (id != 0 && latest > id) return OUTCOME_OVERRULED;
    if (text_is(result, "running")) return OUTCOME_RUNNING;
    if (id == 0 || latest < id || text_is(result, "interrupted") || has_resumed)
        return OUTCOME_OVER;
    return text_is(result, "failed") ? OUTCOME_REJECTED : OUTCOME_OVERRULED;
}

enum file_kind restore_file_kind(const char *path, struct bytes head) {
    static const struct {
        const char *magic;
        enum file_kind kind;
    } kinds[] = {
        {"*", FILE_AOF},
        {"#TS:", FILE_AOF},
        {"file ", FILE_AOF},                   /* a manifest */
        {"\x1f\x8b", FILE_COMPRESSED},         /* gzip */
        {"\x28\xb5\x2f\xfd", FILE_COMPRESSED}, /* zstd */
        {"\x04\x22\x4d\x18", FILE_COMPRESSED}, /* lz4 */
        {"\xfd\x37zXZ", FILE_COMPRESSED},
        {"BZh", FILE_COMPRESSED},
        {"PK\x03\x04", FILE_COMPRESSED},
    };
    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (text_skip(&head, kinds[i].magic)) return kinds[i].kind;
    /* The base of an AOF is a valid RDB file, but lacks the later writes. */
    const char *suffix = strrchr(path, '.');
    bool is_aof = suffix != NULL && strcmp(suffix, ".aof") == 0;
    return is_aof || strstr(path, ".base.rdb") != NULL ? FILE_AOF : FILE_OTHER;
}

struct flush restore_find_flush(struct bytes list) {
    struct flush flush = {0};
    for (struct bytes line, kind, keys, time, position; text_split(&list, '\n', &line);) {
        if (!text_split(&line, '\t', &kind) || !text_split(&line, '\t', &keys) ||
            !text_split(&line, '\t', &time) || !text_split(&line, '\t', &position))
            continue;
        flush.was_restored |= text_is(kind, "restore");
        if ((text_is(kind, "flushall") || text_is(kind, "flushdb")) && text_number(keys) > 0)
            flush = (struct flush){time, position, line, flush.count + 1};
    }
    return flush;
}
