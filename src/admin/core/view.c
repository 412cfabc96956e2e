/* view.c: see view.h. Each shard's best informed node supplies its list of members. A member's own
 * answer then supplies its state, and the list does so for a member without an answer. */
#include "src/admin/core/view.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/admin/core/text.h"

enum { LAGGING_MS = 10 * 1000, DAY_SECONDS = 24 * 3600 };

struct answer *view_add_answer(struct view *view, const struct address *address) {
    view->answers = memory_resize(view->answers, (view->answer_count + 1) * sizeof(struct answer));
    struct answer *answer = &view->answers[view->answer_count++];
    *answer = (struct answer){.address = *address, .is_seed = true, .failure = FAILURE_NOT_ASKED};
    return answer;
}

static struct answers answers_of(const struct view *view) {
    return (struct answers){view->answers, view->answer_count};
}

/* --- Choosing answers ------------------------------------------------------------------------- */

static const struct answer *answer_at(const struct view *view, const struct answer *reporter,
                                      struct address address) {
    if (!answer_route(reporter, &address)) return NULL;
    for (size_t i = 0; i < view->answer_count; i++)
        if (address_equal(&view->answers[i].address, &address)) return &view->answers[i];
    return NULL;
}

/* `known` may be NULL. */
static bool is_same_node(const struct answer *known, const struct answer *answer) {
    struct bytes id = answer_field(answer, "run_id");
    return known == answer ||
           (known != NULL && id.size > 0 && bytes_equal(answer_field(known, "run_id"), id));
}

static bool is_member(const struct answer *answer, const struct answer *reporter, int64_t id) {
    return answer != NULL && answer->failure == FAILURE_NONE &&
           bytes_equal(answer_group(answer), answer_group(reporter)) &&
           answer_number(answer, "raft_node_id") == id;
}

/* The listed address is preferred, because another name may lead to a different node next time. */
static const struct answer *member_answer(const struct view *view, const struct answer *reporter,
                                          const struct address *address, int64_t id) {
    const struct answer *listed = answer_at(view, reporter, *address);
    if (is_member(listed, reporter, id)) return listed;
    for (size_t i = 0; i < view->answer_count; i++)
        if (is_member(&view->answers[i], reporter, id)) return &view->answers[i];
    return listed;
}

/* --- A node by its own answer ----------------------------------------------------------------- */

static enum node_state disk_state(struct bytes disk) {
    if (text_is(disk, "full")) return NODE_DISK_FULL;
    return text_is(disk, "stalled") ? NODE_DISK_STALLED : NODE_UP;
}

static enum node_state own_state(const struct node *node) {
    static const struct {
        const char *name;
        enum node_state state;
    } states[] = {{"founding", NODE_BOOTSTRAPPING}, {"joining", NODE_JOINING},
                  {"loading", NODE_LOADING},        {"repairing", NODE_REPAIRING},
                  {"halted", NODE_HALTED},          {"damaged", NODE_DAMAGED},
                  {"conflict", NODE_CONFLICT},      {"removed", NODE_REMOVED}};
    const struct answer *answer = node->answer;
    if (answer_has(answer, "raft_halt", "diverged")) return NODE_DAMAGED;
    enum node_state disk = disk_state(answer_field(answer, "raft_disk_state"));
    if (disk != NODE_UP && !answer_has(answer, "raft_state", "damaged")) return disk;
    for (size_t i = 0; i < COUNT_OF(states); i++)
        if (answer_has(answer, "raft_state", states[i].name)) return states[i].state;
    return answer_has(answer, "raft_participates", "1") ? NODE_UP : NODE_NOT_READY;
}

static void read_memory(struct node *node) {
    const struct answer *answer = node->answer;
    node->memory_bytes = answer_number(answer, "used_memory");
    node->memory_limit_bytes = answer_number(answer, "total_system_memory");
    int64_t limit = answer_number(answer, "maxmemory");
    if (node->is_witness || limit <= 0 || limit > node->memory_limit_bytes) return;
    int64_t uncounted = answer_number(answer, "mem_not_counted_for_evict");
    if (uncounted > 0 && uncounted <= node->memory_bytes) node->memory_bytes -= uncounted;
    node->memory_limit_bytes = limit;
}

static int64_t count_keys(const struct answer *answer) {
    if (answer->keyspace.size == 0)
        return text_number(text_part(answer_field(answer, "own_shard"), "keys"));
    struct bytes rest = buffer_bytes(&answer->keyspace), line;
    uint64_t keys = 0;
    while (text_next_numbered(&rest, "db", &line))
        keys += (uint64_t)text_number(text_part(line, "keys"));
    return (int64_t)keys;
}

static void read_answer(struct node *node, int64_t unix_seconds) {
    const struct answer *answer = node->answer;
    if (answer_number(answer, "raft_node_id") > 0) node->id = answer_number(answer, "raft_node_id");
    node->is_leader = answer_has(answer, "raft_role", "leader");
    node->is_witness = answer_has(answer, "raft_node_role", "witness");
    node->is_memory_only = answer_has(answer, "memory_only", "1");
    node->serves = answer_has(answer, "raft_serves", "1");
    node->trouble = text_directive(buffer_bytes(&answer->status), "trouble");
    node->version = answer_field(answer, "hamok_version");
    node->state = own_state(node);
    node->disk_free_bytes = answer_number(answer, "disk_free_bytes");
    read_memory(node);
    if (!node->is_witness) node->keys = count_keys(answer);
    node->level = answer_release(answer);
    int64_t expiry = answer_number(answer, "tls_certificate_expires");
    if (expiry > 0)
        node->certificate_days = expiry > unix_seconds ? (expiry - unix_seconds) / DAY_SECONDS : 0;
}

/* `answer` may be NULL or a failure. */
static void init_node(struct node *node, const struct address *address, const struct answer *answer,
                      int64_t unix_seconds) {
    *node = (struct node){.address = *address,
                          .failure = answer == NULL ? FAILURE_NOT_ASKED : answer->failure,
                          .error = answer == NULL ? "" : answer->error,
                          .is_voter = true,
                          .state = NODE_UNKNOWN};
    node->id = node->level = node->down_seconds = node->lag_entries = node->lag_ms = -1;
    node->memory_bytes = node->memory_limit_bytes = node->disk_free_bytes = -1;
    node->certificate_days = node->keys = node->match_index = -1;
    if (node->failure != FAILURE_NONE) return;
    node->answer = answer;
    read_answer(node, unix_seconds);
}

/* Adds a node to the last shard. */
static struct node *add_node(struct view *view, const struct address *address,
                             const struct answer *answer, int64_t unix_seconds) {
    view->nodes = memory_resize(view->nodes, (view->node_count + 1) * sizeof(struct node));
    view->shards[view->shard_count - 1].count++;
    struct node *node = &view->nodes[view->node_count++];
    init_node(node, address, answer, unix_seconds);
    node->shard = view->shard_count - 1;
    return node;
}

/* --- A node by its line in the reporter's INFO ------------------------------------------------ */

static void read_link(struct node *node, const struct answer *reporter, struct bytes line) {
    bool is_followed = text_part(line, "progress").size > 0; /* only the leader has this */
    int64_t silence = is_followed ? text_number(text_part(line, "last_conn_secs")) : -1;
    bool is_silent = silence > answer_number(reporter, "raft_heartbeat_interval_ms") / 500;
    bool is_linked = text_is(text_part(line, "state"), "connected") && !is_silent;
    /* A link stays open to a node that hangs, and only a leader notices its silence. */
    if (node->failure == FAILURE_TIMEOUT && !answer_has(reporter, "raft_participates", "1"))
        is_linked = false;
    struct bytes disk = text_part(line, "disk");
    node->is_witness = text_is(text_part(line, "node_role"), "witness");
    if (is_linked && !text_is(disk, "unknown")) {
        node->state = disk_state(disk);
        node->is_leader = answer_number(reporter, "raft_leader_id") == node->id;
    } else if (is_linked && is_followed) {
        node->state = NODE_LOADING;
    } else if (node->failure >= FAILURE_REFUSED) {
        node->state = NODE_NOT_READY;
    } else if (node->failure != FAILURE_NOT_ASKED || answer_has(reporter, "raft_state", "up")) {
        node->state = NODE_DOWN;
        node->down_seconds = silence;
    }
}

static void read_progress(struct node *node, const struct answer *reporter, struct bytes line) {
    if (node->state == NODE_DOWN) return;
    if (node->failure != FAILURE_STARTING) {
        node->lag_entries = text_number(text_part(line, "lag_entries"));
        node->lag_ms = text_number(text_part(line, "lag_ms"));
    }
    node->match_index = text_number(text_part(line, "match_index"));
    int64_t protocol = text_number(text_part(line, "protocol"));
    if (protocol > 0) node->level = protocol;
    char name[48];
    snprintf(name, sizeof(name), "raft_catch_up%lld", (long long)node->id);
    struct bytes catch_up = answer_field(reporter, name);
    if (!node->is_voter && (node->state == NODE_UP || node->state == NODE_NOT_READY))
        node->state = NODE_LEARNING;
    else if (node->state == NODE_UP && (catch_up.size > 0 || node->lag_ms > LAGGING_MS))
        node->state = NODE_LAGGING;
}

static void add_member(struct view *view, const struct answer *reporter, struct bytes line,
                       int64_t unix_seconds) {
    struct address address;
    if (!answer_line_address(line, &address)) return;
    int64_t id = text_number(text_part(line, "id"));
    const struct answer *answer = member_answer(view, reporter, &address, id);
    /* A member that has lost its volume has no group until it joins again. */
    bool is_foreign = answer != NULL && answer->failure == FAILURE_NONE &&
                      answer_group(answer).size > 0 && answer_group(reporter).size > 0 &&
                      !is_member(answer, reporter, id);
    struct node *node = add_node(view, &address, is_foreign ? NULL : answer, unix_seconds);
    if (is_foreign) {
        node->failure = FAILURE_FOREIGN;
        node->error = "another node answers at its address";
    }
    node->id = id;
    node->is_voter = text_is(text_part(line, "voting"), "yes");
    if (node->answer == NULL) read_link(node, reporter, line);
    read_progress(node, reporter, line);
}

/* --- Shards ----------------------------------------------------------------------------------- */

static struct shard *add_shard(struct view *view, const struct answer *reporter,
                               struct bytes line) {
    view->shards = memory_resize(view->shards, (view->shard_count + 1) * sizeof(struct shard));
    struct shard *shard = &view->shards[view->shard_count++];
    int64_t slots = text_number(text_part(line, "slots"));
    *shard = (struct shard){.first = view->node_count,
                            .reporter = reporter,
                            .line = line,
                            .slots = slots < 0 || slots > SLOT_COUNT ? SLOT_COUNT : slots};
    return shard;
}

static void add_group(struct view *view, const struct answer *reporter, struct bytes shard_line,
                      int64_t unix_seconds) {
    struct shard *shard = add_shard(view, reporter, shard_line);
    struct bytes info = buffer_bytes(&reporter->info), line;
    while (text_next_numbered(&info, "raft_node", &line))
        add_member(view, reporter, line, unix_seconds);
    if (shard->count == 0) add_node(view, &reporter->address, reporter, unix_seconds);
    /* A leader needs a moment to notice that it has lost its quorum. */
    size_t voters = 0, down = 0;
    for (size_t i = shard->first; i < view->node_count; i++) {
        /* The reporter may have answered at two addresses. */
        if (is_same_node(view->nodes[i].answer, reporter)) shard->reporter = view->nodes[i].answer;
        voters += view->nodes[i].is_voter;
        down += view->nodes[i].is_voter && view->nodes[i].state == NODE_DOWN;
    }
    shard->serves = answer_has(reporter, "raft_participates", "1") && 2 * down < voters;
}

/* For a line without `addresses`. A standalone port has no CLUSTER NODES, and names one node. */
static void add_announced_nodes(struct view *view, const struct answer *home, struct bytes line) {
    struct address first, address;
    if (!answer_line_address(line, &first)) first = (struct address){.host = "unknown"};
    struct bytes rest = buffer_bytes(&home->cluster_nodes), master, wanted = {0};
    while (answer_next_cluster_node(&rest, &address, &master))
        if (address_equal(&address, &first)) wanted = master;
    add_node(view, &first, answer_at(view, home, first), 0);
    rest = buffer_bytes(&home->cluster_nodes);
    while (wanted.size > 0 && answer_next_cluster_node(&rest, &address, &master))
        if (bytes_equal(master, wanted) && !address_equal(&address, &first))
            add_node(view, &address, answer_at(view, home, address), 0);
}

/* A shard of which no node has answered, as another shard knows it. */
static void add_silent_shard(struct view *view, const struct answer *home, struct bytes line,
                             int64_t unix_seconds) {
    struct shard *shard = add_shard(view, NULL, line);
    shard->serves = text_is(text_part(line, "reachable"), "1");
    struct bytes list = text_part(line, "addresses");
    for (struct address address; answer_next_address(&list, &address);)
        add_node(view, &address, answer_at(view, home, address), unix_seconds);
    if (shard->count == 0) add_announced_nodes(view, home, line);
    for (size_t i = shard->first; i < view->node_count && !shard->serves; i++)
        if (view->nodes[i].answer == NULL && view->nodes[i].failure < FAILURE_REFUSED)
            view->nodes[i].state = NODE_DOWN;
}

/* A shard without slots comes last. */
static uint64_t first_slot(struct bytes line) {
    struct bytes ranges = text_part(line, "slot_ranges");
    size_t digits = 0;
    while (digits < ranges.size && ranges.data[digits] >= '0' && ranges.data[digits] <= '9')
        digits++;
    return (uint64_t)text_number(bytes_slice(ranges, 0, digits));
}

static void add_shards(struct view *view, const struct answer *home, const enum standing *standings,
                       int64_t unix_seconds) {
    struct bytes info = buffer_bytes(&home->info), own = answer_field(home, "own_shard"), line;
    struct bytes lines[256] = {own};
    size_t count = 1;
    while (view->standing == STANDING_MEMBER && count < COUNT_OF(lines) &&
           text_next_numbered(&info, "shard", &line)) {
        size_t at = count++;
        for (; at > 0 && first_slot(lines[at - 1]) > first_slot(line); at--)
            lines[at] = lines[at - 1];
        lines[at] = line;
    }
    for (size_t i = 0; i < count; i++) {
        const struct answer *reporter = home;
        if (lines[i].data == own.data)
            view->home_shard = view->shard_count;
        else
            reporter = sides_shard_reporter(answers_of(view), text_part(lines[i], "id"));
        if (reporter == NULL)
            add_silent_shard(view, home, lines[i], unix_seconds);
        else if (standings[reporter - view->answers] != STANDING_RIVAL)
            add_group(view, reporter, lines[i], unix_seconds);
    }
}

/* Without a list of members, each name is a node. Of a name's addresses, those that answer count.
 */
static void add_unlisted(struct view *view, const struct answer *home, int64_t unix_seconds) {
    add_shard(view, home, BYTES(""));
    for (size_t i = 0; i < view->answer_count; i++) {
        const struct answer *answer = &view->answers[i];
        bool is_repeated = false;
        for (size_t k = 0; k < view->node_count; k++)
            is_repeated |=
                address_equal(&view->nodes[k].address, &answer->address) &&
                (answer->failure != FAILURE_NONE || is_same_node(view->nodes[k].answer, answer));
        if (is_repeated) continue;
        struct node *node = add_node(view, &answer->address, answer, unix_seconds);
        if (answer->awaits_bootstrap) node->state = NODE_BOOTSTRAPPING;
    }
}

/* --- Outsiders -------------------------------------------------------------------------------- */

static bool is_listed(const struct node *nodes, size_t count, const struct answer *answer) {
    for (size_t i = 0; i < count; i++)
        if (is_same_node(nodes[i].answer, answer)) return true;
    return false;
}

/* A witness or a loading node does not say which shard it belongs to. */
static bool may_be_in_silent_shard(const struct view *view, const struct answer *answer) {
    for (size_t i = 0; i < view->shard_count; i++)
        if (view->shards[i].reporter == NULL)
            return answer_field(answer, "cluster_shard_id").size == 0;
    return false;
}

static void add_outsiders(struct view *view, const enum standing *standings, int64_t unix_seconds) {
    bool serves = false;
    for (size_t i = 0; i < view->shard_count; i++)
        serves |= view->shards[i].reporter != NULL && sides_serves_keys(view->shards[i].reporter);
    for (size_t i = 0; i < view->answer_count; i++) {
        const struct answer *answer = &view->answers[i];
        if (standings[i] == STANDING_MEMBER || is_listed(view->nodes, view->node_count, answer) ||
            is_listed(view->outsiders, view->outsider_count, answer) ||
            (standings[i] == STANDING_OTHER && may_be_in_silent_shard(view, answer)))
            continue;
        view->outsiders =
            memory_resize(view->outsiders, (view->outsider_count + 1) * sizeof(struct node));
        struct node *node = &view->outsiders[view->outsider_count++];
        struct address address = answer_own_address(answer);
        init_node(node, &address, answer, unix_seconds);
        node->standing = standings[i];
        view->is_split |= serves && node->standing == STANDING_RIVAL;
    }
}

bool view_has_several_seeds(const struct view *view) {
    const struct answer *first = NULL;
    for (size_t i = 0; i < view->answer_count; i++) {
        const struct answer *answer = &view->answers[i];
        if (!answer->is_seed || answer->failure != FAILURE_NONE) continue;
        if (first != NULL && !is_same_node(first, answer)) return true;
        first = answer;
    }
    return false;
}

/* --- The view --------------------------------------------------------------------------------- */

const struct address *view_address(const struct node *node) {
    bool has_better = node->answer != NULL && node->answer->address.port != 0 &&
                      address_is_loopback(&node->address) &&
                      !address_is_loopback(&node->answer->address);
    return has_better ? &node->answer->address : &node->address;
}

static void name_node(const struct view *view, struct node *node) {
    struct address address = *view_address(node);
    size_t uses = 0;
    for (size_t i = 0; i < view->node_count; i++)
        uses += strcmp(view_address(&view->nodes[i])->host, address.host) == 0;
    /* A name with several addresses may stand for both members and outsiders. */
    if (view->outsider_count > 0 && address.ip[0] != '\0') strcpy(address.host, address.ip);
    bool has_port = uses > 1 || (view->outsider_count > 0 && address.port != DEFAULT_PORT);
    snprintf(node->name, sizeof(node->name), "%s",
             has_port ? address_text(&address).text : address.host);
}

void view_build(struct view *view, int64_t unix_seconds) {
    CHECK(view->answer_count > 0);
    const struct answer *home = sides_home(answers_of(view));
    if (home != NULL && answer_number(home, "raft_num_nodes") > 0) {
        enum standing *standings = memory_allocate(view->answer_count * sizeof(*standings));
        sides_assign(answers_of(view), home, standings);
        view->standing = sides_own_standing(home);
        add_shards(view, home, standings, unix_seconds);
        add_outsiders(view, standings, unix_seconds);
        memory_release(standings);
    } else {
        add_unlisted(view, home, unix_seconds);
    }
    for (size_t i = 0; i < view->node_count; i++)
        name_node(view, &view->nodes[i]);
    for (size_t i = 0; i < view->outsider_count; i++)
        name_node(view, &view->outsiders[i]);
}

void view_clear(struct view *view) {
    for (size_t i = 0; i < view->answer_count; i++)
        answer_clear(&view->answers[i]);
    memory_release(view->answers);
    memory_release(view->nodes);
    memory_release(view->shards);
    memory_release(view->outsiders);
    *view = (struct view){0};
}

const struct node *view_leader(const struct view *view, size_t shard) {
    for (size_t i = 0; i < view->node_count; i++) {
        const struct node *node = &view->nodes[i];
        if (node->answer == view->shards[shard].reporter && node->answer != NULL && node->is_leader)
            return node;
    }
    return NULL;
}

static int fitness(const struct node *node) {
    if (node->is_witness) return 0;
    if (node->answer == NULL) return node->failure == FAILURE_PERMISSION;
    if (!node->serves) return 2;
    return node->state == NODE_UP ? 4 + node->is_leader : 3;
}

const struct node *view_data_node(const struct view *view) {
    const struct node *best = &view->nodes[0];
    for (size_t i = 1; i < view->node_count; i++)
        if (fitness(&view->nodes[i]) > fitness(best)) best = &view->nodes[i];
    return fitness(best) > 0 ? best : NULL;
}

/* DBSIZE or FLUSHALL covers all shards on a standalone port, and one shard on a cluster port. */
struct address view_client_route(const struct view *view, const struct node *node, bool takes_any) {
    const struct answer *named = NULL, *best = NULL;
    int best_fitness = 0;
    for (const struct answer *seed = view->answers; seed < view->answers + view->answer_count;
         seed++) {
        if (!seed->is_seed || seed->failure != FAILURE_NONE) continue;
        if (named == NULL || is_same_node(node->answer, seed)) named = seed;
        for (const struct node *each = view->nodes; each < view->nodes + view->node_count; each++)
            if (is_same_node(each->answer, seed) && answer_has(seed, "raft_serves", "1") &&
                fitness(each) > best_fitness) {
                best = seed;
                best_fitness = fitness(each);
            }
    }
    if (takes_any && best != NULL) return best->address;
    if (node->answer == NULL) return node->address;
    struct address address = node->answer->address;
    if (named != NULL && named->address.port != answer_own_address(named).port &&
        !bytes_equal(answer_field(named, "redis_mode"), answer_field(node->answer, "redis_mode")))
        address.port = named->address.port;
    return address;
}

/* A leader lists its followers as replicas too, with their ports for our kind of connection. */
static bool is_follower(const struct view *view, const struct node *leader,
                        const struct address *address) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        const struct answer *model = node->answer != NULL ? node->answer : leader->answer;
        struct bytes settings = buffer_bytes(&model->settings);
        if (node != leader && strcmp(node->address.host, address->host) == 0 &&
            (node->address.port == address->port ||
             text_number(text_field(settings, "standalone-port")) == address->port ||
             text_number(text_field(settings, "cluster-client-port")) == address->port ||
             answer_number(model, "tcp_port") == address->port))
            return true;
    }
    return false;
}

bool view_next_replica(const struct view *view, const struct node *node,
                       struct redis_replica *replica) {
    if (node->answer == NULL) return false;
    struct bytes info = buffer_bytes(&node->answer->info), line;
    struct bytes rest = bytes_slice(info, replica->position, SIZE_MAX);
    while (text_next_numbered(&rest, "slave", &line)) {
        replica->position = info.size - rest.size;
        replica->state = text_part(line, "state");
        if (answer_line_address(line, &replica->address) &&
            !is_follower(view, node, &replica->address))
            return true;
    }
    return false;
}
