/* logged_changes.c: see logged_changes.h. */
#include "src/server/persistence/logged_changes.h"

#include "src/replica/state/batch.h"
#include "src/replica/state/snapshot.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/persistence/offline_log.h"
#include "storages/generic/feed_commands.h"
#include "storages/generic/user_commands.h"

struct change_search {
    const struct command_registry *registry;
    uint64_t flags;
    uint64_t index; /* of the last entry that has been covered */
    bool is_found;
};

static bool is_change(const struct change_search *search, uint16_t id) {
    const struct command *command = command_by_id(search->registry, id);
    return id == COMMAND_ID_RAFT_USER || id == COMMAND_ID_RAFT_PASSWORD ||
           id == COMMAND_ID_RAFT_FEED || (command != NULL && (command->flags & search->flags) != 0);
}

static bool search_entry(void *context, const char *image) {
    struct change_search *search = context;
    if (entry_index(image) <= search->index) return true;
    search->index = entry_index(image);
    search->is_found = entry_is_of_kind(image, REPLICA_ENTRY_SOURCE) ||
                       entry_is_of_kind(image, REPLICA_ENTRY_SHARD);
    if (!entry_is_of_kind(image, REPLICA_ENTRY_BATCH)) return !search->is_found;
    struct bytes rest = entry_body(image);
    for (struct command_record record; command_record_take(&rest, &record);)
        search->is_found |= is_change(search, record.id);
    return !search->is_found;
}

bool logged_changes_may_follow(const struct server *server, uint64_t index, uint64_t flags) {
    struct change_search search = {.registry = server->registry, .flags = flags, .index = index};
    struct offline_log_visitor visitor = {
        .visit = search_entry, .context = &search, .stubs_up_to = index};
    struct offline_log_report report = offline_log_visit(&server->identity, index, visitor);
    return search.is_found || report.error != ERROR_NONE || report.start.index > index ||
           search.index < known_dumps_index(SNAPSHOT_NAME, NULL);
}
