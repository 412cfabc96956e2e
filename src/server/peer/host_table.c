/* host_table.c: see host_table.h. */
#include "src/server/peer/host_table.h"

#include <stdio.h>
#include <strings.h>

#include "base/memory.h"
#include "src/server/net/name_lookup.h"
#include "src/server/peer/identity.h"

enum {
    HOSTS_MAX = 2 * RAFT_NODES_MAX + 2, /* the members, --cluster, --announce and --join */
    ANY_PORT = 9,                       /* only the route counts, but connect() needs a port */
};

struct host {
    char name[IDENTITY_HOST_SIZE]; /* empty: unused */
    struct name_lookup *lookup;    /* NULL: not started */
};

struct host_table {
    struct host hosts[HOSTS_MAX];
    bool is_pending;
    const char *unresolved;
};

struct host_table *host_table_create(void) {
    return memory_allocate_zeroed(sizeof(struct host_table));
}

void host_table_destroy(struct host_table *table) {
    for (size_t i = 0; i < HOSTS_MAX; i++)
        name_lookup_release(table->hosts[i].lookup);
    memory_release(table);
}

void host_table_begin_pass(struct host_table *table) {
    table->is_pending = false;
    table->unresolved = NULL;
}

static struct host *entry_of(struct host_table *table, const char *name) {
    struct host *host = table->hosts;
    while (host->name[0] != '\0' && strcasecmp(host->name, name) != 0) {
        host++;
        CHECK(host < table->hosts + HOSTS_MAX);
    }
    if (host->name[0] == '\0') snprintf(host->name, sizeof(host->name), "%s", name);
    return host;
}

const struct addrinfo *host_table_find(struct host_table *table, const char *host) {
    struct host *entry = entry_of(table, host);
    const struct addrinfo *found = NULL;
    if (entry->lookup == NULL)
        entry->lookup = name_lookup_start(&(struct name_request){.host = host, .port = ANY_PORT});
    if (name_lookup_is_done(entry->lookup))
        (void)name_lookup_result(entry->lookup, &found);
    else
        table->is_pending = true;
    if (found == NULL && table->unresolved == NULL) table->unresolved = entry->name;
    return found;
}

bool host_table_is_pending(const struct host_table *table) {
    return table->is_pending;
}

const char *host_table_unresolved(const struct host_table *table) {
    return table->unresolved;
}

void host_table_refresh(struct host_table *table) {
    for (size_t i = 0; i < HOSTS_MAX; i++) {
        struct host *host = &table->hosts[i];
        if (host->lookup == NULL || !name_lookup_is_done(host->lookup)) continue;
        name_lookup_release(host->lookup);
        host->lookup = NULL;
    }
}
