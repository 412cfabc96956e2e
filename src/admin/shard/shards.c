/* shards.c: see shards.h. */
#include "src/admin/shard/shards.h"

#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { ELECTION_MS = 6000, LEVEL_NEEDED = 25 };

void shards_read_machines(const struct membership *cluster, const char *list, bool are_witnesses,
                          struct machines *machines) {
    size_t earlier = machines->count;
    if (list[0] == '\0') misuse("write it like g.example,h.example,i.example", "a host is missing");
    for (struct bytes rest = bytes_of_text(list), host; text_split(&rest, ',', &host);) {
        struct address address = membership_resolve(cluster, formatted("%.*s", SPAN(host)));
        size_t at = 0;
        while (at < earlier && !address_equal(&machines->at[at].address, &address))
            at++;
        if (at == earlier && machines->count == COUNT_OF(machines->at))
            misuse("name the machines of one shard", "there are too many hosts");
        machines->at[at < earlier ? at : machines->count++] =
            (struct machine){address, are_witnesses};
    }
}

/* The others take three seconds to notice that a shard is gone. */
static bool is_settled(const struct view *view) {
    for (size_t i = 0; i < view->shard_count; i++)
        if (view->shards[i].serves != (view->shards[i].reporter != NULL)) return false;
    return true;
}

void shards_await_elections(struct membership *cluster) {
    int64_t deadline_ms = connection_now_ms() + ELECTION_MS;
    while (!is_settled(&cluster->view) && membership_refresh(cluster, deadline_ms))
        continue;
}

const struct node *shards_find_outdated(const struct view *view) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->level >= 0 && node->level < LEVEL_NEEDED) return node;
    return NULL;
}

bool shards_have_traces(const struct membership *cluster, const struct address *address) {
    const struct view *view = &cluster->view;
    const char *setup = cluster->target.setup, *host = address->host;
    if (setup != NULL && setup_read_copy(setup, host).size > 0)
        return setup_find_peer(setup, view, host) == NULL;
    const char *item = formatted(",%s,", address_text(address).text);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->serves && !node->is_witness &&
            strstr(formatted(",%s,", membership_setting(cluster, node, "cluster-meet")), item))
            return true;
    return false;
}
