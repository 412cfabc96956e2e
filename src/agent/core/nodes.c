/* nodes.c: probes each address with AGENT PING, and chooses the node for new links.
 *
 * The agent stays with one node while that works, because a move aborts WATCH and empties
 * caches. It takes the leader when it has to choose. */
#include <stdio.h>

#include "base/memory.h"
#include "src/agent/core/agent_internal.h"

enum {
    PROBE_MS = 250,
    URGENT_PROBE_MS = 100, /* while there is no node, and clients wait */
    START_MS = 1000,       /* for the first answers */
    CHOICE_MS = 100,       /* for a better node to answer too */
    FORGET_MS = 30 * 1000, /* for an address that no name leads to */
};

struct node_text {
    char text[AGENT_HOST_SIZE + AGENT_IP_SIZE + 16];
};

static struct node_text node_text(const struct node *node) {
    const struct agent_address *address = &node->address;
    struct node_text text;
    int size = snprintf(text.text, sizeof(text.text),
                        strchr(address->host, ':') != NULL ? "[%s]:%u" : "%s:%u", address->host,
                        address->port);
    if (strcmp(address->host, address->ip) != 0)
        snprintf(text.text + size, sizeof(text.text) - (size_t)size, " (%s)", address->ip);
    return text;
}

/* --- The choice ------------------------------------------------------------------------------- */

bool node_is_usable(const struct node *node) {
    return node->result <= PING_FOLLOWER && node->failing_ms < PATIENCE_MS;
}

bool nodes_are_busy(const struct agent *agent) {
    for (size_t i = 0; i < NODES_MAX; i++)
        if (agent->nodes[i] != NULL && agent->nodes[i]->busy_ms > 0) return true;
    return false;
}

bool node_is_confirmed(const struct agent *agent, const struct node *node,
                       const struct ping *ping) {
    return ping->result <= PING_FOLLOWER && strcmp(ping->cluster, agent->cluster) == 0 &&
           strcmp(ping->node, node->id) == 0;
}

static void ask(struct agent *agent, struct node *node) {
    if (node->is_asked) return;
    if (node->probe == NULL) {
        node->probe = channel_create(agent, CHANNEL_PROBE, node);
        node->probe_has_answered = false;
        node->unproven_ms = 0;
    }
    channel_write(agent, node->probe, BYTES(PING_REQUEST));
    node->is_asked = true;
    node->probe_ms = 0;
}

/* Earlier answers may name a leader that is gone, so all nodes are asked again. */
static void leave_current(struct agent *agent) {
    agent->current = NULL;
    for (size_t i = 0; i < NODES_MAX; i++) {
        struct node *node = agent->nodes[i];
        if (node == NULL) continue;
        node->is_fresh = false;
        if (node_is_usable(node)) ask(agent, node);
    }
}

static void use(struct agent *agent, struct node *node) {
    agent->node_changes += agent->last_id[0] != '\0' && strcmp(agent->last_id, node->id) != 0;
    strcpy(agent->last_id, node->id);
    agent->current = node;
    agent_log(agent, false, "Using node %s, %s; moves so far: %llu", node_text(node).text,
              node->result == PING_LEADER ? "the leader" : "a follower",
              (unsigned long long)agent->node_changes);
    sessions_advance(agent);
}

/* A node that has the links is best, and then the leader. */
static int rank_of(const struct agent *agent, const struct node *node) {
    bool has_links = node->link_count > 0 && strcmp(node->id, agent->last_id) == 0;
    return has_links ? 2 : node->result == PING_LEADER;
}

static void choose(struct agent *agent) {
    if (agent->current != NULL && !node_is_usable(agent->current)) leave_current(agent);
    struct node *best = NULL;
    int wanted_rank = 1;
    for (size_t i = 0; i < NODES_MAX && agent->has_started; i++) {
        struct node *node = agent->nodes[i];
        if (node == NULL) continue;
        if (rank_of(agent, node) > wanted_rank) wanted_rank = rank_of(agent, node);
        if (node->is_fresh && node_is_usable(node) &&
            (best == NULL || rank_of(agent, node) > rank_of(agent, best)))
            best = node;
    }
    if (best == NULL || agent->current != NULL) agent->choosing_ms = 0;
    if (best == NULL) return;
    if (agent->current == NULL) {
        if (rank_of(agent, best) == wanted_rank || agent->choosing_ms >= CHOICE_MS)
            use(agent, best);
    } else if (agent->sessions == NULL && rank_of(agent, best) > rank_of(agent, agent->current)) {
        use(agent, best);
    }
}

/* --- The start -------------------------------------------------------------------------------- */

static void refuse(struct agent *agent, const struct node *node, const char *remedy) {
    snprintf(agent->refusal_text, sizeof(agent->refusal_text), "the agent cannot use %s: %s",
             node_text(node).text, node->problem);
    agent->refusal = (struct agent_refusal){agent->refusal_text, remedy};
}

/* Once it accepts clients, the agent waits for nodes that it cannot use, such as older ones. */
static void check_start(struct agent *agent) {
    if (agent->has_started) return;
    bool has_all = true;
    const struct node *unsupported = NULL;
    for (size_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = agent->nodes[i];
        has_all &= agent->names[i] == NULL || agent->names[i]->was_looked_up;
        has_all &= node == NULL || node->has_result;
        if (node != NULL && node->result == PING_UNSUPPORTED) unsupported = node;
    }
    agent->has_started = has_all || agent->starting_ms >= START_MS;
    if (agent->has_started && unsupported != NULL && agent->cluster[0] == '\0')
        refuse(agent, unsupported,
               "connect the application to the cluster directly. The agent needs a cluster without "
               "cluster mode, whose nodes all have Hamok 0.25 or later");
}

/* --- Probes ----------------------------------------------------------------------------------- */

/* Logs each change of the problem once. */
static void set_problem(struct agent *agent, struct node *node, struct bytes problem) {
    problem = bytes_slice(problem, 0, PROBLEM_SIZE - 1);
    if (bytes_equal(problem, bytes_of_text(node->problem))) return;
    snprintf(node->problem, PROBLEM_SIZE, "%.*s", (int)problem.size, problem.data);
    if (problem.size == 0)
        agent_log(agent, false, "Node %s is usable again", node_text(node).text);
    else
        agent_log(agent, node->result != PING_WITNESS, "Node %s is not usable: %s",
                  node_text(node).text, node->problem);
}

static void set_result(struct agent *agent, struct node *node, enum ping_result result,
                       struct bytes problem) {
    node->has_result = true;
    node->result = result;
    node->cluster[0] = '\0';
    node->is_asked = false;
    node->probe_ms = 0;
    /* The links to a node that is only full go on working. */
    if (result <= PING_FOLLOWER || result == PING_FULL) node->failing_ms = 0;
    node->is_fresh = node_is_usable(node);
    if (node->is_fresh || result == PING_WITNESS) node->unproven_ms = 0;
    set_problem(agent, node, node->is_fresh ? BYTES("") : problem);
}

static void drop_probe(struct agent *agent, struct node *node) {
    channel_release(agent, node->probe, false);
    node->probe = NULL;
    node->is_asked = false;
}

/* Behind a load balancer, an address may lead to another node. No probe watches the old links. */
static void set_id(struct agent *agent, struct node *node, const char *id) {
    if (strcmp(node->id, id) == 0) return;
    strcpy(node->id, id);
    for (struct session *session = agent->sessions; session != NULL; session = session->next)
        if (session->link != NULL && session->link->node == node) link_lose(agent, session);
    if (agent->current == node) leave_current(agent);
}

/* The ID of a recovered cluster ends with the first half of the old one. Any other cluster must
 * have taken over all addresses, so that one wrongly started node cannot attract the clients. */
static bool replaces_cluster(const struct agent *agent, const struct node *source, const char *id) {
    size_t half = strlen(agent->cluster) / 2;
    if (!agent->has_started || strcmp(agent->cluster, id) == 0) return false;
    if (strlen(id) == 2 * half && strncmp(id + half, agent->cluster, half) == 0) return true;
    for (size_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = agent->nodes[i];
        if (node != NULL && node != source && node->result != PING_WITNESS &&
            strcmp(node->cluster, id) != 0)
            return false;
    }
    return true;
}

static void take_identity(struct agent *agent, struct node *node, const struct ping *ping) {
    if (agent->cluster[0] == '\0') strcpy(agent->cluster, ping->cluster);
    if (replaces_cluster(agent, node, ping->cluster)) {
        agent_log(agent, true, "The cluster of node %s has replaced the former one",
                  node_text(node).text);
        strcpy(agent->cluster, ping->cluster);
        for (size_t i = 0; i < NODES_MAX; i++)
            if (agent->nodes[i] != NULL) set_id(agent, agent->nodes[i], "");
    }
    if (strcmp(agent->cluster, ping->cluster) != 0) {
        set_result(agent, node, PING_FAILED,
                   BYTES("it belongs to another cluster. If that has replaced the first one, "
                         "restart the agent"));
        strcpy(node->cluster, ping->cluster);
        if (agent->has_started || node->name == NULL || !node->name->is_seed) return;
        snprintf(node->problem, PROBLEM_SIZE, "the addresses belong to more than one cluster");
        refuse(agent, node, "list the nodes of one cluster only");
        return;
    }
    set_id(agent, node, ping->node);
    set_result(agent, node, ping->result, BYTES(""));
    names_learn(agent, node, ping->members);
}

static void take_answer(struct agent *agent, struct node *node, struct bytes line) {
    struct ping ping = ping_read(line);
    if (ping.result <= PING_FOLLOWER)
        take_identity(agent, node, &ping);
    else if (ping.result == PING_WITNESS) /* It answers even before it has joined a cluster. */
        set_result(agent, node, ping.result, BYTES("it is a witness"));
    else if (line.size == 0 || line.data[0] != '-')
        set_result(agent, node, ping.result, BYTES("its reply is not that of a Hamok node"));
    else if (ping.result == PING_UNSUPPORTED && line.data[1] == 'E')
        set_result(agent, node, ping.result,
                   BYTES("it is an older node, or no data port of Hamok"));
    else
        set_result(agent, node, ping.result, bytes_slice(line, 1, SIZE_MAX));
    node->probe_has_answered |= node->is_fresh;
}

/* The node is alive, so its clients wait for it, as they would on a direct connection. */
static void note_busy(struct node *node) {
    if (node->result > PING_FOLLOWER) return;
    node->busy_ms = PATIENCE_MS;
    node->failing_ms = node->unproven_ms = 0;
}

void probe_received(struct agent *agent, struct channel *probe) {
    struct node *node = probe->node;
    for (bool may_answer = node->is_asked; node->probe == probe;) {
        struct bytes input = queue_bytes(&probe->input), line = {0};
        size_t size = line_read(input, &line);
        if (size == 0 && input.size <= LINE_BYTES_MAX) break;
        if (bytes_equal(line, BYTES(AGENT_BUSY_LINE))) {
            note_busy(node);
        } else {
            if (may_answer) take_answer(agent, node, line);
            if (size == 0 || !may_answer) drop_probe(agent, node);
            may_answer = false;
        }
        queue_consume(&probe->input, size);
    }
    check_start(agent);
    choose(agent);
}

/* A node closes a connection that has not logged in, so only a second failure counts. */
void probe_closed(struct agent *agent, struct channel *probe, const char *reason) {
    struct node *node = probe->node;
    bool was_asked = node->is_asked;
    drop_probe(agent, node);
    if (node->probe_has_answered && !node->was_redialled) {
        node->was_redialled = true;
        ask(agent, node);
    } else if (was_asked && !node->probe_has_answered) {
        set_result(agent, node, PING_FAILED, bytes_of_text(reason ?: "no connection"));
        check_start(agent);
        choose(agent);
    }
}

void nodes_add(struct agent *agent, struct name *name, const char *ip) {
    struct agent_address address = name->address;
    snprintf(address.ip, sizeof(address.ip), "%s", ip);
    size_t free = NODES_MAX;
    for (size_t i = NODES_MAX; i-- > 0;) {
        struct node *node = agent->nodes[i];
        if (node == NULL) {
            free = i;
        } else if (node->address.port == address.port &&
                   strcmp(node->address.ip, address.ip) == 0 &&
                   strcmp(node->address.host, address.host) == 0) {
            node->name = name;
            return;
        }
    }
    if (free == NODES_MAX) return;
    struct node *node = agent->nodes[free] = memory_allocate(sizeof(*node));
    *node =
        (struct node){.address = address, .name = name, .bit = 1ULL << free, .result = PING_FAILED};
    ask(agent, node);
}

static void tick_node(struct agent *agent, struct node *node) {
    node->was_redialled = false;
    if (node->busy_ms > 0) node->busy_ms -= AGENT_TICK_MS;
    add_tick(&node->probe_ms);
    add_tick(&node->unproven_ms);
    if (node->is_asked || (!node_is_usable(node) && node->result != PING_FULL))
        add_tick(&node->failing_ms);
    if (node->failing_ms >= PATIENCE_MS && node->problem[0] == '\0')
        set_problem(agent, node, BYTES("it does not answer, or cannot reach a leader"));
    bool is_urgent = agent->current == NULL && agent->sessions != NULL;
    if (node->probe != NULL && node->unproven_ms >= ANSWER_MS) {
        drop_probe(agent, node);
        ask(agent, node);
    } else if (node->probe_ms >= (is_urgent ? URGENT_PROBE_MS : PROBE_MS)) {
        ask(agent, node);
    }
}

void nodes_tick(struct agent *agent) {
    add_tick(&agent->starting_ms);
    add_tick(&agent->choosing_ms);
    for (size_t i = 0; i < NODES_MAX; i++)
        if (agent->nodes[i] != NULL) tick_node(agent, agent->nodes[i]);
    check_start(agent);
    choose(agent);
    for (size_t i = 0; i < NODES_MAX; i++) {
        struct node *node = agent->nodes[i];
        if (node == NULL || node->name != NULL || node->link_count > 0 ||
            node->failing_ms < FORGET_MS || agent->current == NULL)
            continue;
        if (node->probe != NULL) drop_probe(agent, node);
        memory_release(node);
        agent->nodes[i] = NULL;
    }
}

void nodes_describe_problem(const struct agent *agent, struct buffer *text) {
    const struct node *shown = NULL;
    for (size_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = agent->nodes[i];
        if (node != NULL && node->problem[0] != '\0' &&
            (shown == NULL || shown->result == PING_WITNESS))
            shown = node;
    }
    if (shown != NULL)
        buffer_append_format(text, ". %s: %s", node_text(shown).text, shown->problem);
}
