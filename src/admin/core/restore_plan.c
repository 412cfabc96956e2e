/* restore_plan.c: see restore_plan.h. */
#include "src/admin/core/restore_plan.h"

#include <stdio.h>

#include "src/admin/core/text.h"

PRINTF_LIKE(3, 4)
static bool refuse(struct finding *obstacle, const char *next, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(obstacle->text, sizeof(obstacle->text), format, arguments);
    va_end(arguments);
    snprintf(obstacle->next, sizeof(obstacle->next), "%s", next);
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
                         struct finding *obstacle) {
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
static bool lacks_disk(const struct node *node, struct bytes facts, struct finding *obstacle) {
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

bool restore_find_obstacle(const struct view *view, const struct node *leader, struct bytes facts,
                           struct finding *obstacle) {
    struct bytes info = buffer_bytes(&leader->answer->info);
    struct bytes source = text_field(info, "source_state");
    if (view->shard_count > 1 || text_is(text_field(info, "cluster_enabled"), "1"))
        return refuse(obstacle, "see \"Restore all shards\" in operate/shards.md in the manual",
                      "in cluster mode, only an offline restore is possible");
    if (source.size > 0 && !text_is(source, "none"))
        return refuse(obstacle, "run first: hamok cut-over",
                      "the cluster follows a Redis, which owns its data");
    if (text_is(text_field(facts, "one_shard"), "yes"))
        return refuse(obstacle, "merge the shards' files: hamok-server --merge-dumps OUT IN...",
                      "the file has the keys of only one shard");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (lacks_memory(node, info, facts, obstacle)) return true;
        /* Without data there is nothing to lose, and the failed attempt may still occupy space. */
        if (!text_is(text_field(info, "restore_state"), "incomplete") &&
            lacks_disk(node, facts, obstacle))
            return true;
    }
    return false;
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

enum restore_step restore_next_step(struct bytes info, int64_t id) {
    struct bytes result = text_field(info, "restore_result");
    int64_t latest = text_number(text_field(info, "restore_id"));
    if (id != 0 && latest > id) return RESTORE_STEP_OVERRULED;
    if (text_is(result, "running")) return RESTORE_STEP_WAIT;
    if (id == 0 || latest < id || text_is(result, "interrupted")) return RESTORE_STEP_BEGIN;
    if (text_is(result, "completed")) return RESTORE_STEP_DONE;
    return text_is(result, "failed") ? RESTORE_STEP_REJECTED : RESTORE_STEP_OVERRULED;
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

/* A line is "TIME  --before POSITION  TEXT". A user's name follows the parenthesis in its text. */
struct flush restore_find_flush(struct bytes list) {
    struct flush flush = {0};
    struct bytes line, time, position, effect;
    while (text_split(&list, '\n', &line)) {
        if (!text_split(&line, ' ', &time) || !text_skip(&line, " --before ") ||
            !text_split(&line, ' ', &position) || !text_skip(&line, " "))
            continue;
        struct bytes rest = line;
        text_split(&rest, '(', &effect);
        flush.was_restored |= text_skip(&effect, "a restore ");
        if (text_skip(&effect, "FLUSH") && !text_contains(effect, " removed 0 keys"))
            flush = (struct flush){time, position, line, flush.count + 1};
    }
    return flush;
}
