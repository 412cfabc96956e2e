/* names.c: the hosts that the agent knows, and their lookups. Each address becomes a node. */
#include "base/memory.h"
#include "src/agent/core/agent_internal.h"

enum { LOOKUP_MS = 5000, URGENT_LOOKUP_MS = 1000 };

static struct name *find(const struct agent *agent, const struct agent_address *address) {
    for (size_t i = 0; i < NODES_MAX; i++) {
        struct name *name = agent->names[i];
        if (name != NULL && name->address.port == address->port &&
            strcmp(name->address.host, address->host) == 0)
            return name;
    }
    return NULL;
}

static void detach_nodes(struct agent *agent, const struct name *name) {
    for (size_t i = 0; i < NODES_MAX; i++)
        if (agent->nodes[i] != NULL && agent->nodes[i]->name == name) agent->nodes[i]->name = NULL;
}

void agent_resolved(struct agent *agent, const struct agent_address *address,
                    const char *const *ips, size_t count) {
    struct name *name = find(agent, address);
    if (name == NULL) return;
    if (count == 0 && !name->was_looked_up)
        agent_log(agent, true, "Cannot resolve the host %s; trying again", address->host);
    name->is_resolving = false;
    name->was_looked_up = true;
    name->age_ms = 0;
    if (count > 0) detach_nodes(agent, name);
    for (size_t i = 0; i < count; i++)
        nodes_add(agent, name, ips[i]);
}

static void look_up(struct agent *agent, struct name *name) {
    name->is_resolving = true;
    if (agent->config.resolve != NULL)
        agent->config.resolve(agent->config.context, &name->address);
    else
        agent_resolved(agent, &name->address, &(const char *){name->address.host}, 1);
}

/* The next tick looks it up. */
void names_add(struct agent *agent, const struct agent_address *address, bool is_seed) {
    struct name *name = find(agent, address);
    for (size_t i = 0; name == NULL && i < NODES_MAX; i++) {
        if (agent->names[i] != NULL) continue;
        name = agent->names[i] = memory_allocate(sizeof(*name));
        *name = (struct name){.address = *address, .is_seed = is_seed, .age_ms = LOOKUP_MS};
    }
    if (name != NULL && !is_seed) name->is_member = true;
}

static bool is_loopback(const char *host) {
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 ||
           strcmp(host, "localhost") == 0;
}

/* A loopback address from another machine means that machine, not this one. */
void names_learn(struct agent *agent, const struct node *source, struct bytes members) {
    if (members.size == 0) return;
    for (size_t i = 0; i < NODES_MAX; i++)
        if (agent->names[i] != NULL) agent->names[i]->is_member = false;
    for (struct agent_address address; members_next(&members, &address);)
        if (!is_loopback(address.host) || is_loopback(source->address.ip))
            names_add(agent, &address, false);
}

void names_tick(struct agent *agent) {
    for (size_t i = 0; i < NODES_MAX; i++) {
        struct name *name = agent->names[i];
        if (name == NULL || name->is_resolving) continue;
        add_tick(&name->age_ms);
        if (!name->is_seed && !name->is_member) {
            detach_nodes(agent, name);
            memory_release(name);
            agent->names[i] = NULL;
        } else if (name->age_ms >= (agent->current == NULL ? URGENT_LOOKUP_MS : LOOKUP_MS)) {
            look_up(agent, name);
        }
    }
}
