/* back_step.c: see back_step.h. */
#include "src/admin/core/back_step.h"

#include "src/admin/core/text.h"

static bool has(struct bytes info, const char *name, const char *value) {
    return text_is(text_field(info, name), value);
}

bool back_is_attached(struct bytes theirs, const struct address *node) {
    return has(theirs, "master_host", node->host) &&
           text_number(text_field(theirs, "master_port")) == node->port;
}

enum back_step back_step(struct bytes ours, struct bytes theirs, const struct address *node) {
    if (!has(ours, "master_failover_state", "no-failover")) return BACK_AWAIT_SWITCH;
    enum copy_state state = copy_state(ours, theirs);
    if (state == COPY_ONLY) return BACK_RESTARTED;
    if (state == COPY_STOPPED) return BACK_STOPPED;
    if (state != COPY_NONE)
        return state >= COPY_BEHIND && has(ours, "master_link_status", "up") &&
                       has(theirs, "role", "master")
                   ? BACK_FINISH
                   : BACK_AWAIT_SWITCH;
    if (!back_is_attached(theirs, node)) return BACK_ATTACH;
    if (!has(theirs, "master_link_status", "up")) return BACK_AWAIT_SYNC;
    return has(theirs, "aof_rewrite_in_progress", "1") || has(theirs, "aof_rewrite_scheduled", "1")
               ? BACK_AWAIT_AOF
               : BACK_SWITCH;
}

struct obstacle back_obstacle(struct bytes theirs) {
    if (text_field(theirs, "hamok_version").size > 0) return copy_source_obstacle(theirs);
    if (has(theirs, "cluster_enabled", "1"))
        return (struct obstacle){"belongs to a Redis Cluster", "name a Redis without cluster mode"};
    if (copy_version(theirs) < 70000)
        return (struct obstacle){"is older than Redis 7.0, and cannot load the data", "upgrade it"};
    return (struct obstacle){0};
}

int64_t back_memory_limit(struct bytes theirs) {
    int64_t limit = text_number(text_field(theirs, "maxmemory"));
    return limit > 0 ? limit : text_number(text_field(theirs, "total_system_memory"));
}

int64_t back_databases(struct bytes ours) {
    int64_t count = 1;
    for (struct bytes line, name; text_split(&ours, '\n', &line);)
        if (text_split(&line, ':', &name) && text_skip(&name, "db") && text_number(name) >= count)
            count = text_number(name) + 1;
    return count;
}

/* Valkey's modules, and the search module before Redis 8, have other formats. */
void back_list_modules(struct bytes theirs, struct buffer *list) {
    static const char *const names[] = {"ReJSON", "bf", "timeseries", "vectorset", "search"};
    size_t count = text_field(theirs, "valkey_version").size > 0 ? 0
                   : copy_version(theirs) < 80000                ? COUNT_OF(names) - 1
                                                                 : COUNT_OF(names);
    for (struct bytes line; text_split(&theirs, '\n', &line);)
        for (size_t i = 0; i < count; i++) {
            struct bytes rest = line;
            if (text_skip(&rest, "module:") && text_is(text_part(rest, "name"), names[i]))
                buffer_append_format(list, "%s%s", list->size > 0 ? " " : "", names[i]);
        }
    buffer_append_byte(list, '\0');
}
