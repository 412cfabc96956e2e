/* command_log.c: see command_log.h. */
#include "src/server/monitor/command_log.h"

#include "base/memory.h"

struct logged_command *command_log_add(struct command_log *log, uint32_t count) {
    struct logged_command *entry = memory_allocate_zeroed(sizeof(*entry));
    entry->id = log->next_id++;
    entry->args = memory_allocate_zeroed(count * sizeof(*entry->args));
    entry->count = count;
    entry->older = log->newest;
    if (log->newest != NULL)
        log->newest->newer = entry;
    else
        log->oldest = entry;
    log->newest = entry;
    log->count++;
    return entry;
}

static void destroy_entry(struct logged_command *entry) {
    for (uint32_t i = 0; i < entry->count; i++)
        buffer_clear(&entry->args[i]);
    memory_release(entry->args);
    buffer_clear(&entry->address);
    buffer_clear(&entry->name);
    memory_release(entry);
}

void command_log_trim(struct command_log *log, uint64_t count) {
    for (; log->count > count && log->oldest != NULL; log->count--) {
        struct logged_command *entry = log->oldest;
        log->oldest = entry->newer;
        destroy_entry(entry);
    }
    if (log->oldest != NULL)
        log->oldest->older = NULL;
    else
        log->newest = NULL;
}
