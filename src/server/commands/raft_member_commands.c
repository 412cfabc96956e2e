/* raft_member_commands.c: RAFT ADD, REMOVE, LEAVE, PROMOTE and NODES: who belongs to the cluster.
 *
 * On any node: it asks the leader, and answers when the change is committed, or refused with the
 * reason. A client waits in its turn; the loop does not. */
#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/state/task.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/own_address.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/os/clock.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"

/* The time in which somebody starts the new node. */
enum { ADD_TIMEOUT_MS = 60 * 1000 };

/* --- changes -----------------------------------------------------------------------------------
 */

static void reply_refusal(struct command_call *call, const char *reason) {
    reply_error_format(call->reply, "ERR %s", reason);
}

struct change_task {
    struct task task;
    struct replica *replica;
    uint64_t ticket; /* of the open change; 0: none */
};

static void release_change(struct task *task) {
    struct change_task *change = (struct change_task *)task;
    replica_change_forget(change->replica, change->ticket);
    task_free(task);
}

/* Returns the ticket, or 0 after an error reply. */
static uint64_t open_change(struct command_call *call, const struct replica_change *change) {
    struct server *server = call_server(call);
    uint64_t ticket = replica_change_members(server->replica, change, server_moment(server));
    if (ticket == 0) reply_refusal(call, "too many changes of the members are open");
    return ticket;
}

static struct replica_change_status take_status(struct change_task *change) {
    struct replica_change_status status = replica_change_status(change->replica, change->ticket);
    if (status.state != REPLICA_CHANGE_OPEN) change->ticket = 0;
    return status;
}

static bool poll_change(struct task *task, struct command_call *call) {
    struct replica_change_status status = take_status((struct change_task *)task);
    if (status.state == REPLICA_CHANGE_OPEN) return false;
    if (status.state == REPLICA_CHANGE_DONE)
        reply_ok(call->reply);
    else if (status.state == REPLICA_CHANGE_REFUSED)
        reply_refusal(call, status.reason);
    else
        reply_error_format(call->reply, "ERR the outcome is not known yet: %s: look at RAFT NODES",
                           status.reason);
    return true;
}

static void run_change(struct command_call *call, enum replica_change_kind kind, uint32_t id) {
    uint64_t ticket = open_change(call, &(struct replica_change){.kind = kind, .id = id});
    if (ticket == 0) return;
    struct change_task *change = memory_allocate(sizeof(*change));
    *change = (struct change_task){.task = {.poll = poll_change, .release = release_change},
                                   .replica = call_server(call)->replica,
                                   .ticket = ticket};
    task_start(call, &change->task);
}

static bool take_id(struct command_call *call, uint32_t at, uint32_t *id) {
    int64_t number;
    if (!command_integer(call, at, &number)) return false;
    *id = number < 1 || number > RAFT_NODES_MAX ? 0 : (uint32_t)number;
    if (*id == 0) reply_error_format(call->reply, "ERR there is no node %lld", (long long)number);
    return *id != 0;
}

static void run_remove(struct command_call *call) {
    uint32_t id;
    if (take_id(call, 2, &id)) run_change(call, REPLICA_REMOVE, id);
}

static void run_promote(struct command_call *call) {
    uint32_t id;
    if (take_id(call, 2, &id)) run_change(call, REPLICA_PROMOTE, id);
}

static void run_leave(struct command_call *call) {
    run_change(call, REPLICA_REMOVE, call_server(call)->identity.id);
}

/* --- ADD ---------------------------------------------------------------------------------------
 */

/* A node at `address` is to come in, in the place of another one perhaps. It may call itself by
 * another name, or by a number: whoever answers there is the one. */
struct addition {
    struct founding_address address;
    uint32_t replaces; /* 0: nobody */
    int64_t timeout_ms;
    char uuid[IDENTITY_ID_SIZE]; /* zeros: it has not been seen */
    const char *trouble;         /* with who is there; NULL: none */
    uint64_t probed_us;          /* when the probe behind these two began */
};

struct add_task {
    struct change_task base;
    struct addition addition;
    bool has_asked;
    struct replica_change asked; /* the latest change that it has opened */
    uint64_t refused_us;         /* when the first change was refused; 0: none was */
};

static bool take_address(struct command_call *call, struct founding_address *address) {
    struct founding_address list[RAFT_NODES_MAX];
    uint32_t count = 0;
    bool sound = founding_parse_list(call->args[2], list, &count) == ERROR_NONE && count == 1;
    if (sound)
        *address = list[0];
    else
        reply_error(call->reply, "ERR that is not one host:port, or the port is above 55535");
    return sound;
}

static bool take_timeout(struct command_call *call, uint32_t at, int64_t *timeout_ms) {
    if (!command_integer(call, at, timeout_ms)) return false;
    bool is_sound = *timeout_ms > 0 && *timeout_ms <= INT64_MAX / 1000;
    if (!is_sound) reply_error(call->reply, "ERR timeout must be greater than 0");
    return is_sound;
}

/* False after an error reply. */
static bool take_addition(struct command_call *call, struct addition *addition) {
    *addition = (struct addition){.timeout_ms = ADD_TIMEOUT_MS};
    if (!take_address(call, &addition->address)) return false;
    for (uint32_t i = 3; i < call->count; i += 2) {
        bool more = i + 1 < call->count;
        if (command_option(call, i, "REPLACE") && more && addition->replaces == 0) {
            if (!take_id(call, i + 1, &addition->replaces)) return false;
        } else if (command_option(call, i, "TIMEOUT") && more) {
            if (!take_timeout(call, i + 1, &addition->timeout_ms)) return false;
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    return true;
}

static bool is_seen(const struct addition *addition) {
    static const char nobody[IDENTITY_ID_SIZE];
    return memcmp(addition->uuid, nobody, sizeof(nobody)) != 0;
}

static bool is_over(const struct command_call *call, const struct addition *addition) {
    return call->waited_us >= (uint64_t)addition->timeout_ms * 1000;
}

enum host_check { HOST_ALLOWED, HOST_REFUSED, HOST_RESOLVING };

/* Without a secret, only nodes on this machine can join. A host name has to be resolved first. */
static enum host_check check_host(const struct command_call *call,
                                  const struct addition *addition) {
    struct server *server = call_server(call);
    const char *host = addition->address.host;
    if (server_guards_peers(server) || address_is_loopback(host)) return HOST_ALLOWED;
    if (address_is_number(host)) return HOST_REFUSED;
    const struct address_probe *probe = admission_look(server, &addition->address);
    if (probe == NULL) return is_over(call, addition) ? HOST_REFUSED : HOST_RESOLVING;
    return probe->is_near ? HOST_ALLOWED : HOST_REFUSED;
}

/* The peer port of a single node is closed. False after an error reply. */
static bool open_peer_port(struct command_call *call) {
    struct buffer problem = {0};
    bool is_open = cluster_open_port(call_server(call), &problem);
    if (!is_open) reply_error_format(call->reply, "ERR %.*s", (int)problem.size, problem.data);
    buffer_clear(&problem);
    return is_open;
}

static const struct members *members_of(struct command_call *call) {
    return replica_members(call_server(call)->replica);
}

static const struct member *find_by_uuid(const struct members *members, const char *uuid) {
    for (uint32_t i = 0; i < members->count; i++)
        if (memcmp(members->at[i].uuid, uuid, IDENTITY_ID_SIZE) == 0) return &members->at[i];
    return NULL;
}

/* Who is there, of those who can be meant: a name may be that of several machines, and the node
 * that is to be replaced may live. */
static void look_there(struct command_call *call, struct addition *addition) {
    const struct address_probe *visit = admission_look(call_server(call), &addition->address);
    memset(addition->uuid, 0, sizeof(addition->uuid));
    addition->trouble = NULL;
    if (visit == NULL) return;
    addition->probed_us = visit->began_us;
    if (visit->trouble[0] != '\0') addition->trouble = visit->trouble;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct address_probe_answer *answer = &visit->answers[i];
        const struct member *member = find_by_uuid(members_of(call), answer->uuid);
        bool is_foreign = member == NULL && answer->id != 0;
        if (is_foreign) addition->trouble = "belongs to another cluster";
        if (is_foreign || (member != NULL && member->id == addition->replaces)) continue;
        memcpy(addition->uuid, answer->uuid, sizeof(addition->uuid));
        if (member == NULL) return;
    }
}

/* The new node, once it has come. */
static const struct member *find_added(struct command_call *call, const struct addition *addition) {
    const struct members *members = members_of(call);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (member->id != addition->replaces && member->port == addition->address.port &&
            strcasecmp(member->host, addition->address.host) == 0)
            return member;
    }
    return is_seen(addition) ? find_by_uuid(members, addition->uuid) : NULL;
}

/* What is to be done where nobody has come from. */
static void reply_awaited(struct command_call *call, const struct addition *addition,
                          const char *what) {
    struct founding_address own;
    address_of_self(call_server(call), NULL, &own);
    char rest[64] = "", trouble[512] = "";
    if (addition->replaces != 0)
        snprintf(rest, sizeof(rest), ". Node %u is still a member", addition->replaces);
    if (addition->trouble != NULL)
        snprintf(trouble, sizeof(trouble), " (%s:%u %s)", addition->address.host,
                 addition->address.port, addition->trouble);
    reply_error_format(call->reply,
                       "ERR %s%s, after %lld ms: start it at %s:%u with an empty directory and "
                       "--join %s:%u, and ask again%s",
                       what, trouble, (long long)addition->timeout_ms, addition->address.host,
                       addition->address.port, own.host, own.port, rest);
}

/* Opens the change unless it is open already. It replaces another open change of this task. False
 * after an error reply. */
static bool ask_for(struct add_task *add, struct command_call *call,
                    const struct replica_change *change, struct replica_change_status *status) {
    bool is_same = add->asked.kind == change->kind &&
                   memcmp(add->asked.member.uuid, change->member.uuid, IDENTITY_ID_SIZE) == 0;
    if (add->base.ticket == 0 || !is_same) {
        replica_change_forget(add->base.replica, add->base.ticket);
        add->base.ticket = open_change(call, change);
        if (add->base.ticket == 0) return false;
        add->asked = *change;
        add->has_asked = true;
    }
    *status = take_status(&add->base);
    return true;
}

/* Like a poll, the await_ functions return true when they have replied.
 *
 * The new node is a member. If it joined under an IP address, its host name is recorded instead,
 * because addresses change when a machine moves. */
static bool await_name(struct add_task *add, struct command_call *call,
                       const struct member *member) {
    const struct addition *addition = &add->addition;
    bool has_name = !address_is_number(member->host) || address_is_number(addition->address.host);
    struct replica_change change = {
        .kind = REPLICA_MOVE, .id = member->id, .member = {.port = addition->address.port}};
    memcpy(change.member.host, addition->address.host, sizeof(change.member.host));
    struct replica_change_status status = {.state = REPLICA_CHANGE_DONE};
    if (!has_name && !ask_for(add, call, &change, &status)) return true;
    if (status.state == REPLICA_CHANGE_OPEN && !is_over(call, addition)) return false;
    reply_integer(call->reply, member->id);
    return true;
}

/* The new node keeps asking to join, so it needs no change from this task. */
static bool await_new(struct add_task *add, struct command_call *call) {
    const struct addition *addition = &add->addition;
    const struct raft *raft = replica_raft(call_server(call)->replica);
    const struct member *member = find_added(call, addition);
    if (member != NULL && (raft_members_are_committed(raft) || is_over(call, addition)))
        return await_name(add, call, member);
    if (!is_over(call, addition)) return false;
    reply_awaited(call, addition, "the new node has not come yet");
    return true;
}

/* The new node, once it has joined and the old one is removed or will be. Before the leader was
 * asked, the old one may be a node that never existed. */
static const struct member *find_replacement(const struct add_task *add,
                                             struct command_call *call) {
    const struct addition *addition = &add->addition;
    const struct raft *raft = replica_raft(call_server(call)->replica);
    const struct member *member = find_added(call, addition);
    bool is_settled = member != NULL && add->has_asked && raft_members_are_committed(raft) &&
                      (member->replaces == addition->replaces ||
                       members_find(members_of(call), addition->replaces) == NULL);
    return is_settled ? member : NULL;
}

/* The new node can join through another member, under another name, between two probes. The leader
 * then cannot recognize it and refuses, so a refusal counts only after a later probe. */
static bool is_refusal_final(struct add_task *add) {
    if (add->refused_us == 0) add->refused_us = clock_us();
    return add->addition.probed_us > add->refused_us;
}

/* The leader has to know which node is replaced, whichever member admits the new one. */
static bool await_replacement(struct add_task *add, struct command_call *call) {
    const struct addition *addition = &add->addition;
    const struct member *member = find_replacement(add, call);
    if (member != NULL) return await_name(add, call, member);
    struct replica_change change = {.kind = REPLICA_REPLACE,
                                    .id = addition->replaces,
                                    .member = {.port = addition->address.port}};
    memcpy(change.member.host, addition->address.host, sizeof(change.member.host));
    memcpy(change.member.uuid, addition->uuid, sizeof(change.member.uuid));
    struct replica_change_status status;
    if (!ask_for(add, call, &change, &status)) return true;
    /* A change that is done shows in this node's members soon. */
    bool is_refused = status.state == REPLICA_CHANGE_REFUSED && is_refusal_final(add);
    if (!is_refused && !is_over(call, addition)) return false;
    const char *reason = status.reason;
    if (status.state == REPLICA_CHANGE_DONE)
        reply_integer(call->reply, status.id);
    else if (status.state == REPLICA_CHANGE_REFUSED)
        reply_refusal(call, reason);
    else
        reply_awaited(call, addition, reason[0] == '\0' ? "the leader has not answered" : reason);
    return true;
}

static bool poll_add(struct task *task, struct command_call *call) {
    struct add_task *add = (struct add_task *)task;
    enum host_check host = check_host(call, &add->addition);
    if (host == HOST_RESOLVING) return false;
    if (host == HOST_REFUSED) {
        reply_refusal(call,
                      "a cluster beyond this machine needs a raft-secret or tls-cluster: start "
                      "this node with it, and the new one with the same");
        return true;
    }
    if (!open_peer_port(call)) return true;
    look_there(call, &add->addition);
    return add->addition.replaces == 0 ? await_new(add, call) : await_replacement(add, call);
}

static void run_add(struct command_call *call) {
    struct addition addition;
    if (commands_refuse_if_memory_only(call, "for a cluster, SAVE and restart with raft-log yes") ||
        !take_addition(call, &addition))
        return;
    struct add_task *add = memory_allocate(sizeof(*add));
    *add = (struct add_task){
        .base = {.task = {.poll = poll_add, .release = release_change},
                 .replica = call_server(call)->replica},
        .addition = addition,
    };
    task_start(call, &add->base.task);
}

/* --- NODES -------------------------------------------------------------------------------------
 */

static void reply_node(struct command_call *call, const struct member *member) {
    struct server *server = call_server(call);
    bool is_self = member->id == server->identity.id;
    bool votes = (member->flags & (MEMBER_VOTER | MEMBER_NEXT_VOTER)) != 0;
    bool leaves = (member->flags & MEMBER_LEAVES) != 0;
    struct peer_status link = {.connected = is_self};
    if (!is_self && server->peers != NULL && !peers_status(server->peers, member->id, &link))
        link.connected = false;
    char uuid[2 * IDENTITY_ID_SIZE + 1];
    identity_print_id(member->uuid, IDENTITY_ID_SIZE, uuid);
    reply_map(call->reply, 8);
    reply_bulk_text(call->reply, "id");
    reply_integer(call->reply, member->id);
    reply_bulk_text(call->reply, "address");
    char address[IDENTITY_HOST_SIZE + 8];
    snprintf(address, sizeof(address), "%s:%u", member->host, member->port);
    reply_bulk_text(call->reply, address);
    reply_bulk_text(call->reply, "uuid");
    reply_bulk_text(call->reply, uuid);
    reply_bulk_text(call->reply, "standing");
    reply_bulk_text(call->reply, leaves ? "leaving" : votes ? "voter" : "learner");
    reply_bulk_text(call->reply, "role");
    reply_bulk_text(call->reply, status_leader(server) == member->id ? "leader" : "follower");
    reply_bulk_text(call->reply, "link");
    reply_bulk_text(call->reply, is_self ? "self" : link.connected ? "up" : "down");
    reply_bulk_text(call->reply, "replaces"); /* goes when this one begins to vote; 0: nobody */
    reply_integer(call->reply, member->replaces);
    reply_bulk_text(call->reply, "node-role");
    reply_bulk_text(call->reply,
                    status_node_role_name(replica_knows_as_witness(server->replica, member->id)));
}

static void run_nodes(struct command_call *call) {
    const struct members *members = replica_members(call_server(call)->replica);
    uint32_t count = members == NULL ? 0 : members->count;
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++)
        reply_node(call, &members->at[i]);
}

/* --- rows --------------------------------------------------------------------------------------
 */

#define MEMBER_FLAGS (COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_NO_MULTI)

static const struct command raft_member_commands[] = {
    {.id = 680,
     .name = "raft|add",
     .scope = SCOPE_SHARD,
     .run = run_add,
     .arity = -3,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until the node has come",
     .summary = "Let in the node at this address, which was started with --join",
     .arguments = "s:address i:id=REPLACE? i:milliseconds=TIMEOUT?"},
    {.id = 681,
     .name = "raft|remove",
     .scope = SCOPE_SHARD,
     .run = run_remove,
     .arity = 3,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until a majority has it",
     .summary = "End the membership of the node with this id",
     .arguments = "i:id"},
    {.id = 682,
     .name = "raft|leave",
     .scope = SCOPE_SHARD,
     .run = run_leave,
     .arity = 2,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until a majority has it",
     .summary = "End this node's own membership"},
    {.id = 683,
     .name = "raft|promote",
     .scope = SCOPE_SHARD,
     .run = run_promote,
     .arity = 3,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until a majority has it",
     .summary = "Make a learner that has caught up a voter now",
     .arguments = "i:id"},
    {.id = 684,
     .name = "raft|nodes",
     .scope = SCOPE_SHARD,
     .run = run_nodes,
     .arity = 2,
     COMMANDS_RAFT_ROW,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_LOADING,
     .complexity = "O(N) where N is the number of members",
     .summary = "List the members of the cluster"},
};

const struct command_family *raft_member_family(void) {
    static const struct command_family family = {raft_member_commands,
                                                 COUNT_OF(raft_member_commands)};
    return &family;
}
