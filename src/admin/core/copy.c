/* copy.c: see copy.h. */
#include "src/admin/core/copy.h"

#include "src/admin/core/text.h"

static int64_t number(struct bytes info, const char *name) {
    return text_number(text_field(info, name));
}

int64_t copy_version(struct bytes theirs) {
    struct bytes rest = text_field(theirs, "redis_version"), part;
    int64_t result = 0;
    for (int i = 0; i < 3; i++)
        result = result * 100 + (text_split(&rest, '.', &part) ? text_number(part) % 1000 : 0);
    return result;
}

struct obstacle copy_source_obstacle(struct bytes theirs) {
    struct bytes failover = text_field(theirs, "master_failover_state");
    if (text_field(theirs, "hamok_version").size > 0)
        return (struct obstacle){
            "is a Hamok node", "name a Redis. Between Hamok clusters, use REPLICAOF and FAILOVER"};
    if (number(theirs, "cluster_enabled") == 1)
        return (struct obstacle){"belongs to a Redis Cluster", "use hamok-move-in"};
    if (copy_version(theirs) < 60200)
        return (struct obstacle){"is older than Redis 6.2",
                                 "upgrade it, or load its dump with hamok restore"};
    if (failover.size > 0 && !text_is(failover, "no-failover"))
        return (struct obstacle){"is running a FAILOVER", "wait, or send it FAILOVER ABORT"};
    if (!text_is(text_field(theirs, "role"), "master"))
        return (struct obstacle){"is a replica",
                                 "run hamok follow with the URL of its master, or of a Sentinel"};
    return (struct obstacle){0};
}

bool copy_source_has_fence(struct bytes theirs) {
    return copy_version(theirs) >= 60207;
}

bool copy_find_master(struct bytes theirs, const char *name, struct address *address) {
    struct bytes line;
    if (name == NULL && number(theirs, "sentinel_masters") != 1) return false;
    while (text_next_numbered(&theirs, "master", &line)) {
        if (name != NULL && !text_is(text_part(line, "name"), name)) continue;
        struct bytes text = text_part(line, "address");
        const char *colon = memrchr(text.data, ':', text.size);
        if (colon == NULL) return false;
        size_t size = (size_t)(colon - text.data);
        return address_make(address, bytes_slice(text, 0, size),
                            text_number(bytes_slice(text, size + 1, SIZE_MAX)));
    }
    return false;
}

bool copy_source_address(struct bytes ours, struct address *address) {
    return !text_is(text_field(ours, "source_state"), "none") &&
           address_make(address, text_field(ours, "master_host"), number(ours, "master_port"));
}

bool copy_next_module(struct bytes *theirs, struct bytes *name) {
    while (text_split(theirs, '\n', name)) {
        if (!text_skip(name, "module:")) continue;
        *name = text_part(*name, "name");
        return true;
    }
    return false;
}

const char *copy_module_name(struct bytes name) {
    static const char *const names[][2] = {{"ReJSON", "json"},
                                           {"json", "json"},
                                           {"bf", "bloom"},
                                           {"search", "search"},
                                           {"timeseries", "timeseries"},
                                           {"vectorset", "vectorset"},
                                           {"lua", ""}};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (text_is(name, names[i][0])) return names[i][1];
    return NULL;
}

/* Below its default of 10000, maxclients usually shows the machine's limit of open files. */
bool copy_setting_differs(const char *name, const char *theirs, const char *ours) {
    struct bytes wanted = bytes_of_text(theirs), present = bytes_of_text(ours);
    if (strcmp(name, "maxclients") == 0 && text_number(wanted) <= 10000) return false;
    if (strcmp(name, "maxclients") == 0 || strcmp(name, "databases") == 0)
        return text_number(wanted) > text_number(present);
    if (strcmp(name, "client-output-buffer-limit") == 0) return !text_contains(present, theirs);
    if (strcmp(name, "notify-keyspace-events") != 0)
        return !bytes_equal_ignoring_case(wanted, present);
    return wanted.size != present.size || strspn(theirs, ours) != wanted.size;
}

int64_t copy_sync_seconds(struct bytes theirs, struct bytes delay) {
    enum { BYTES_PER_SECOND = 25 << 20 };
    return 1 + number(theirs, "used_memory_dataset") / BYTES_PER_SECOND +
           (text_number(delay) > 0 ? text_number(delay) % INT32_MAX : 0);
}

enum relative copy_relative(struct bytes theirs, struct bytes other) {
    struct bytes role = text_field(other, "role");
    if (text_field(other, "hamok_version").size > 0) return RELATIVE_UNKNOWN;
    if (bytes_equal(text_field(other, "master_replid"), text_field(theirs, "master_replid")))
        return text_is(role, "slave") ? RELATIVE_REPLICA : RELATIVE_UNKNOWN;
    return text_is(role, "master") ? RELATIVE_MASTER : RELATIVE_UNKNOWN;
}

bool copy_needs_discard(struct bytes ours, struct bytes theirs, const struct address *address) {
    struct bytes state = text_field(ours, "source_state"), id = text_field(ours, "master_replid");
    int64_t offset = number(ours, "slave_repl_offset");
    struct address present;
    if (text_is(state, "loading") || !text_contains(ours, ":keys=")) return false;
    if (!copy_source_address(ours, &present)) return true;
    if (address_equal(&present, address) && !text_is(state, "stopped")) return false;
    if (bytes_equal(id, text_field(theirs, "master_replid")))
        return offset > number(theirs, "master_repl_offset");
    return !bytes_equal(id, text_field(theirs, "master_replid2")) ||
           offset >= number(theirs, "second_repl_offset");
}

enum copy_state copy_state(struct bytes ours, struct bytes theirs) {
    struct bytes state = text_field(ours, "source_state");
    if (text_is(state, "none")) return COPY_NONE;
    if (text_is(state, "stopped"))
        return text_contains(text_field(ours, "source_error"), "another history") ? COPY_ONLY
                                                                                  : COPY_STOPPED;
    if (!text_is(state, "streaming")) return COPY_SYNCING;
    if (!bytes_equal(text_field(ours, "master_replid"), text_field(theirs, "master_replid")))
        return COPY_OTHER_ID;
    int64_t wanted = number(theirs, "master_repl_offset");
    return wanted >= 0 && number(ours, "slave_repl_offset") >= wanted ? COPY_COMPLETE : COPY_BEHIND;
}
