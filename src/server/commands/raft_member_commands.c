/* raft_member_commands.c: RAFT ADD, REMOVE, LEAVE, PROMOTE and NODES: who belongs to the cluster.
 *
 * On any node: it asks the leader, and answers when the change is committed, or refused with the
 * reason. A client waits in its turn; the loop does not. */
#include <stdio.h>

#include "base/number.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/own_address.h"
#include "src/server/commands/commands.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"

/* The time in which somebody starts the new node. */
enum { ADD_TIMEOUT_MS = 60 * 1000 };

/* --- changes -----------------------------------------------------------------------------------
 */

static void reply_refusal(struct command_call *call, const char *reason) {
    reply_error_format(call->reply, "ERR %s", reason);
}

/* Begun at the first call; asked about at each. False: an error reply was given. */
static bool ask_for_change(struct command_call *call, const struct replica_change *change,
                           struct replica_change_status *status) {
    struct server *server = call_server(call);
    struct session *session = call->session;
    if (session->wait_change == 0)
        session->wait_change =
            replica_change_members(server->replica, change, server_moment(server));
    if (session->wait_change == 0) {
        reply_refusal(call, "too many changes of the members are open");
        return false;
    }
    *status = replica_change_status(server->replica, session->wait_change);
    if (status->state != REPLICA_CHANGE_OPEN) session->wait_change = 0;
    return true;
}

static void run_change(struct command_call *call, enum replica_change_kind kind, uint32_t id) {
    struct replica_change change = {.kind = kind, .id = id};
    struct replica_change_status status;
    if (!ask_for_change(call, &change, &status)) return;
    call->later = status.state == REPLICA_CHANGE_OPEN;
    if (call->later) return;
    if (status.state == REPLICA_CHANGE_DONE)
        reply_ok(call->reply);
    else if (status.state == REPLICA_CHANGE_REFUSED)
        reply_refusal(call, status.reason);
    else
        reply_error_format(call->reply, "ERR the outcome is not known yet: %s: look at RAFT NODES",
                           status.reason);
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
};

/* What the ticket in a session is for, as a call knows nothing of the one before. */
enum { ASKS_FOR_NAME = 1, ASKS_FOR_UNSEEN = 2, ASKS_FOR_SEEN = 4 /* and bits of its uuid */ };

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

/* Without a secret only this machine's nodes can come. A name has to be looked up for that: false
 * without a reply as long as it is. */
static bool may_come(struct command_call *call, const struct addition *addition) {
    struct server *server = call_server(call);
    const char *host = addition->address.host;
    if (server_guards_peers(server)) return true;
    bool is_near = address_is_loopback(host);
    if (!is_near && !address_is_number(host)) {
        const struct address_probe *visit = admission_look(server, &addition->address);
        call->later = visit == NULL && !is_over(call, addition);
        if (call->later) return false;
        is_near = visit != NULL && visit->is_near;
    }
    if (!is_near)
        reply_refusal(call,
                      "a cluster beyond this machine needs a raft-secret or tls-cluster: start "
                      "this node with it, and the new one with the same");
    return is_near;
}

/* Others have to be able to reach this node: the peer port of a lone one is closed. */
static bool is_open_for(struct command_call *call, const struct addition *addition) {
    if (!may_come(call, addition)) return false;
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
    if (visit == NULL) return;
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

/* One ticket at a time: another question takes the place of the one before. */
static bool ask_for(struct command_call *call, const struct replica_change *change, uint64_t what,
                    struct replica_change_status *status) {
    struct session *session = call->session;
    if (session->wait_number != what && session->wait_change != 0) {
        replica_change_forget(call_server(call)->replica, session->wait_change);
        session->wait_change = 0;
    }
    session->wait_number = what;
    return ask_for_change(call, change, status);
}

/* The new node is a member. One that came under a number is called by its name from now on: numbers
 * change when a machine moves. */
static void reply_added(struct command_call *call, const struct addition *addition,
                        const struct member *member) {
    bool has_name = !address_is_number(member->host) || address_is_number(addition->address.host);
    struct replica_change change = {
        .kind = REPLICA_MOVE, .id = member->id, .member = {.port = addition->address.port}};
    memcpy(change.member.host, addition->address.host, sizeof(change.member.host));
    struct replica_change_status status = {.state = REPLICA_CHANGE_DONE};
    if (!has_name && !ask_for(call, &change, ASKS_FOR_NAME, &status)) return;
    call->later = status.state == REPLICA_CHANGE_OPEN && !is_over(call, addition);
    if (!call->later) reply_integer(call->reply, member->id);
}

/* The new node, which asks again and again, comes in by itself: this waits until it has. */
static void await_new(struct command_call *call, const struct addition *addition) {
    const struct raft *raft = replica_raft(call_server(call)->replica);
    const struct member *member = find_added(call, addition);
    if (member != NULL && (raft_members_are_committed(raft) || is_over(call, addition))) {
        reply_added(call, addition, member);
        return;
    }
    call->later = !is_over(call, addition);
    if (!call->later) reply_awaited(call, addition, "the new node has not come yet");
}

/* It is here, and the old one is gone, or will be. A call that has not asked yet may name a node
 * that there never was. */
static const struct member *find_replacement(struct command_call *call,
                                             const struct addition *addition) {
    const struct raft *raft = replica_raft(call_server(call)->replica);
    const struct session *session = call->session;
    const struct member *member = find_added(call, addition);
    bool is_settled = member != NULL && session->wait_number != 0 &&
                      raft_members_are_committed(raft) &&
                      (member->replaces == addition->replaces ||
                       members_find(members_of(call), addition->replaces) == NULL);
    return is_settled ? member : NULL;
}

/* Whichever member lets the new node in, the leader knows whose place it is to take. */
static void await_replacement(struct command_call *call, const struct addition *addition) {
    const struct member *member = find_replacement(call, addition);
    if (member != NULL) {
        reply_added(call, addition, member);
        return;
    }
    uint64_t what = is_seen(addition) ? load_u64(addition->uuid) | ASKS_FOR_SEEN : ASKS_FOR_UNSEEN;
    struct replica_change change = {.kind = REPLICA_REPLACE,
                                    .id = addition->replaces,
                                    .member = {.port = addition->address.port}};
    memcpy(change.member.host, addition->address.host, sizeof(change.member.host));
    memcpy(change.member.uuid, addition->uuid, sizeof(change.member.uuid));
    struct replica_change_status status;
    if (!ask_for(call, &change, what, &status)) return;
    call->later = status.state != REPLICA_CHANGE_REFUSED && !is_over(call, addition);
    if (call->later) return; /* Once it is done the members will say so here, too. */
    const char *reason = status.reason;
    if (status.state == REPLICA_CHANGE_DONE)
        reply_integer(call->reply, status.id);
    else if (status.state == REPLICA_CHANGE_REFUSED)
        reply_refusal(call, reason);
    else
        reply_awaited(call, addition, reason[0] == '\0' ? "the leader has not answered" : reason);
}

static void run_add(struct command_call *call) {
    struct addition addition;
    if (!take_addition(call, &addition) || !is_open_for(call, &addition)) return;
    look_there(call, &addition);
    if (addition.replaces == 0)
        await_new(call, &addition);
    else
        await_replacement(call, &addition);
}

/* --- NODES -------------------------------------------------------------------------------------
 */

static void reply_node(struct command_call *call, const struct member *member) {
    struct server *server = call_server(call);
    const struct raft *raft = replica_raft(server->replica);
    bool is_self = member->id == server->identity.id;
    bool votes = (member->flags & (MEMBER_VOTER | MEMBER_NEXT_VOTER)) != 0;
    bool leaves = (member->flags & MEMBER_LEAVES) != 0;
    struct peer_status link = {.connected = is_self};
    if (!is_self && server->peers != NULL && !peers_status(server->peers, member->id, &link))
        link.connected = false;
    char uuid[2 * IDENTITY_ID_SIZE + 1];
    identity_print_id(member->uuid, IDENTITY_ID_SIZE, uuid);
    reply_map(call->reply, 7);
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
    reply_bulk_text(call->reply, raft_leader(raft) == member->id ? "leader" : "follower");
    reply_bulk_text(call->reply, "link");
    reply_bulk_text(call->reply, is_self ? "self" : link.connected ? "up" : "down");
    reply_bulk_text(call->reply, "replaces"); /* goes when this one begins to vote; 0: nobody */
    reply_integer(call->reply, member->replaces);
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
     .run = run_remove,
     .arity = 3,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until a majority has it",
     .summary = "Remove a node from the cluster",
     .arguments = "i:id"},
    {.id = 682,
     .name = "raft|leave",
     .run = run_leave,
     .arity = 2,
     COMMANDS_RAFT_ROW,
     .waits = true,
     .flags = MEMBER_FLAGS,
     .complexity = "O(1), and the time until a majority has it",
     .summary = "Remove this node from its cluster"},
    {.id = 683,
     .name = "raft|promote",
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
