/* admission.c: see admission.h. */
#include "src/server/cluster/admission.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/replica/cluster/rejoin.h"
#include "src/replica/state/availability.h"
#include "src/server/cluster/own_address.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"
#include "storages/core/command/levels.h"

enum { JOINS_MAX = 8 };
/* A name server may be as silent as a machine that is gone. */
static const uint64_t look_us = 10 * 1000 * 1000;
/* A joining node asks ten times a second. */
static const uint64_t silence_us = 500 * 1000;
/* For the link to a learner that another member has admitted without this one's knowledge. */
static const uint64_t link_wait_us = 5000 * 1000;

/* A node that asks to join, and what was begun for it. */
struct join {
    char uuid[IDENTITY_ID_SIZE]; /* zeros: free */
    uint64_t ticket;
    uint64_t asked_us;
    uint64_t began_us;             /* to look whose place it is at; 0: not begun */
    bool was_rejected;             /* a node with --cluster keeps asking, which is logged once */
    struct founding_address place; /* where it is, as members call it */
    bool is_confirmed;             /* it has answered there, and no other node has */
    enum rejoin_obstacle obstacle; /* when the ticket was opened */
    uint32_t logged_id;            /* the last member that was logged as lost */
    bool is_unadmitted;            /* it may be in a configuration, but has no identity */
    bool is_listed;      /* in the committed configuration, when the node had stopped asking */
    uint64_t settled_us; /* since when that has been unchanged under a leader; 0: it has not */
    uint64_t removal;    /* the ticket for removing it */
    uint32_t removed_id; /* the leader has removed it, but this node's log still lists it */
};

struct admission {
    struct join joins[JOINS_MAX];
    uint64_t move; /* ticket: this node's own address */
    struct address_probes *visits;
    uint64_t empty_us[RAFT_NODES_MAX + 1]; /* when an empty node at that member's address asked */
};

struct admission *admission_create(void) {
    struct admission *admission = memory_allocate_zeroed(sizeof(*admission));
    admission->visits = address_probes_create();
    return admission;
}

void admission_destroy(struct admission *admission) {
    if (admission == NULL) return;
    address_probes_destroy(admission->visits);
    memory_release(admission);
}

const struct address_probe *admission_look(struct server *server,
                                           const struct founding_address *address) {
    return address_probes_look(server->admission->visits, server, address);
}

PRINTF_LIKE(3, 4)
static void answer_with(struct joining_answer *answer, enum joining_state state, const char *format,
                        ...) {
    answer->state = state;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(answer->text, sizeof(answer->text), format, arguments);
    va_end(arguments);
}

static const struct member *find_uuid(const struct members *members, const char *uuid) {
    for (uint32_t i = 0; i < members->count; i++)
        if (memcmp(members->at[i].uuid, uuid, MEMBER_UUID_SIZE) == 0) return &members->at[i];
    return NULL;
}

/* Committed, so that nothing takes it back. */
static bool give_place(const struct server *server, const struct joining_question *question,
                       struct joining_answer *answer) {
    const struct raft *raft = replica_raft(server->replica);
    const struct members *members = raft_members(raft);
    const struct member *member = find_uuid(members, question->self.uuid);
    if (member == NULL || !raft_members_are_committed(raft)) return false;
    answer->state = JOINING_DONE;
    struct joining_place place = {
        .given = &server->identity,
        .members = members,
        .index = raft_members_index(raft),
        .term = raft_term_at(raft, raft_commit_index(raft)),
        .id = member->id,
    };
    joining_make_identity(&place, &answer->identity);
    return true;
}

/* The same node's, or one that nobody asks for any more. */
static struct join *join_of(struct server *server, const char *uuid) {
    struct join *oldest = &server->admission->joins[0];
    for (uint32_t i = 0; i < JOINS_MAX; i++) {
        struct join *join = &server->admission->joins[i];
        if (memcmp(join->uuid, uuid, IDENTITY_ID_SIZE) == 0) return join;
        if (join->asked_us < oldest->asked_us) oldest = join;
    }
    *oldest = (struct join){0};
    memcpy(oldest->uuid, uuid, IDENTITY_ID_SIZE);
    return oldest;
}

/* True once this node's own address is one under which the new one can reach it. */
static bool has_address(struct server *server, const struct joining_question *question,
                        struct joining_answer *answer) {
    struct admission *admission = server->admission;
    const struct members *members = replica_members(server->replica);
    const struct member *self = members_find(members, server->identity.id);
    struct founding_address wanted;
    address_of_self(server, question, &wanted);
    bool is_right = members->count > 1 || self == NULL ||
                    (self->port == wanted.port && strcmp(self->host, wanted.host) == 0);
    if (is_right) return true;
    answer_with(answer, JOINING_WAITS, "it is updating its own address");
    if (admission->move == 0) {
        struct replica_change change = {
            .kind = REPLICA_MOVE, .id = self->id, .member = {.port = wanted.port}};
        memcpy(change.member.host, wanted.host, sizeof(change.member.host));
        admission->move = replica_change_members(server->replica, &change, server_moment(server));
        return false;
    }
    if (replica_change_status(server->replica, admission->move).state != REPLICA_CHANGE_OPEN)
        admission->move = 0;
    return false;
}

static struct founding_address place_of(const char *host, uint32_t port) {
    struct founding_address place = {.port = (uint16_t)port};
    snprintf(place.host, sizeof(place.host), "%s", host);
    return place;
}

static bool is_linked(const struct server *server, uint32_t id) {
    struct peer_status status;
    return server->peers != NULL && peers_status(server->peers, id, &status) && status.connected;
}

static uint32_t count_answers(const struct address_probe *visit, const char *uuid) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < visit->count; i++)
        count += memcmp(visit->answers[i].uuid, uuid, IDENTITY_ID_SIZE) == 0;
    return count;
}

/* Where the node is by its own word, or, if that is another name for the place of a member that is
 * not heard, by that one's. False: that is not known yet. */
static bool find_place(struct server *server, const struct joining_question *question,
                       struct join *join) {
    const struct members *members = replica_members(server->replica);
    uint64_t now_us = clock_us();
    bool is_known = true;
    if (join->began_us == 0) join->began_us = now_us;
    join->place = place_of(question->self.host, question->self.port);
    join->is_confirmed = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        /* The link to a lost machine stays up for some seconds. */
        bool is_present = !question->replaces_lost && is_linked(server, member->id);
        if (member->id == server->identity.id || is_present) continue;
        struct founding_address place = place_of(member->host, member->port);
        const struct address_probe *visit = admission_look(server, &place);
        bool is_news = visit != NULL && visit->began_us >= join->began_us;
        uint32_t answers = is_news ? count_answers(visit, question->self.uuid) : 0;
        if (answers > 0) {
            join->place = place;
            join->is_confirmed = answers == visit->count;
            return true;
        }
        is_known = is_known && is_news && !visit->is_unclear;
    }
    return is_known || now_us - join->began_us >= look_us;
}

static void log_step(struct server *server, struct join *join, const struct rejoin_step *step) {
    if (step->action == REJOIN_JOIN && !join->was_rejected && join->logged_id == 0)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Members: a node at %s:%u requests to join",
                 join->place.host, join->place.port);
    if (step->lost == 0 || step->lost == join->logged_id) return;
    join->logged_id = step->lost;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Members: node %u (%s:%u) has lost its data directory: %s (raft-replace-lost)",
             step->lost, join->place.host, join->place.port,
             step->action == REJOIN_REMOVE ? "removing that learner"
                                           : "replacing it with the empty node there");
}

static void begin_join(struct server *server, const struct joining_question *question,
                       struct join *join) {
    struct rejoin_request request = {
        .node = {.port = join->place.port},
        .is_witness = question->is_witness,
        .is_on_for_node = question->replaces_lost,
        .is_on_for_member = CONFIG_IS_ON(&server->config, RAFT_REPLACE_LOST),
        .is_confirmed = join->is_confirmed,
    };
    memcpy(request.node.uuid, join->uuid, sizeof(request.node.uuid));
    memcpy(request.node.host, join->place.host, sizeof(request.node.host));
    struct rejoin_step step = rejoin_advance(server->replica, &request, server_moment(server));
    join->ticket = step.ticket;
    join->obstacle = step.obstacle;
    log_step(server, join, &step);
}

/* The leader's reason has no room for the command with a long host name in it. */
static void reject(const struct server *server, const struct join *join, const char *reason,
                   struct joining_answer *answer) {
    const struct members *members = replica_members(server->replica);
    const struct member *holder = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (member->port != join->place.port || strcasecmp(member->host, join->place.host) != 0)
            continue;
        holder = member;
        count++;
    }
    if (count != 1) {
        answer_with(answer, JOINING_REFUSED, "the cluster rejected this node: %s", reason);
        return;
    }
    answer_with(
        answer, JOINING_REFUSED,
        "the cluster rejected this node: %s:%u is the address of node %u, which has another "
        "data directory. Restore that or, if it is lost, run on a member: RAFT ADD %s:%u "
        "REPLACE %u",
        holder->host, holder->port, holder->id, holder->host, holder->port, holder->id);
}

/* This comes last, so that long host names do not truncate the command before it. */
static void append_obstacle(const struct join *join, struct joining_answer *answer) {
    if (join->obstacle == REJOIN_OBSTACLE_NONE) return;
    size_t size = strlen(answer->text);
    (void)snprintf(answer->text + size, sizeof(answer->text) - size,
                   " (raft-replace-lost does not apply: %s)", rejoin_obstacle_text(join->obstacle));
}

static void look_at_ticket(struct server *server, struct join *join,
                           struct joining_answer *answer) {
    struct replica_change_status status = replica_change_status(server->replica, join->ticket);
    answer_with(answer, JOINING_WAITS, "%s",
                status.reason[0] == '\0' ? "the request was forwarded to the leader"
                                         : status.reason);
    if (status.state == REPLICA_CHANGE_OPEN) return;
    join->ticket = join->began_us = 0;
    if (status.state != REPLICA_CHANGE_REFUSED) return;
    reject(server, join, status.reason, answer);
    append_obstacle(join, answer);
    if (join->was_rejected) return;
    join->was_rejected = true;
    log_line(&server->log, LOG_LEVEL_WARNING, "Members: rejected a join request: %s",
             status.reason);
}

/* The node must not get an identity that is about to be removed. */
static bool is_being_removed(struct server *server, struct join *join) {
    if (join->removal != 0) {
        struct replica_change_status status = replica_change_status(server->replica, join->removal);
        if (status.state == REPLICA_CHANGE_OPEN) return true;
        join->removal = join->settled_us = 0;
        join->removed_id = status.state == REPLICA_CHANGE_DONE ? status.id : 0;
    }
    const struct member *member = find_uuid(replica_members(server->replica), join->uuid);
    if (member == NULL || member->id != join->removed_id) join->removed_id = 0;
    return join->removed_id != 0;
}

static void note_empty_member(struct server *server, const struct joining_question *question) {
    const struct members *members = replica_members(server->replica);
    for (const struct member *member = members->at; member < members->at + members->count; member++)
        if (member->port == question->self.port &&
            strcasecmp(member->host, question->self.host) == 0 &&
            memcmp(member->uuid, question->self.uuid, MEMBER_UUID_SIZE) != 0)
            server->admission->empty_us[member->id] = clock_us();
}

/* A rejected node asks again every second. */
bool admission_has_lost_volume(const struct server *server, uint32_t id) {
    enum { SILENCE_US = 3000 * 1000 };
    uint64_t asked_us = server->admission->empty_us[id];
    return asked_us != 0 && clock_us() - asked_us < SILENCE_US;
}

void admission_answer(struct server *server, const struct joining_question *question,
                      struct joining_answer *answer) {
    bool runs = server->replica != NULL && replica_state(server->replica) == REPLICA_RUNNING;
    if (!runs || replica_is_removed(server->replica)) {
        answer_with(answer, JOINING_WAITS,
                    runs ? "it is no longer a member"
                         : "it is loading its Raft log or has stopped participating");
        return;
    }
    note_empty_member(server, question);
    /* Without a secret only this machine is heard, where the node has looked its own name up. */
    if (!server_guards_peers(server) && address_is_beyond(question->self.host)) {
        answer_with(answer, JOINING_REFUSED,
                    "a cluster that spans machines requires raft-secret or tls-cluster: restart "
                    "the members with it one at a time, and start this node with the same setting");
        return;
    }
    uint32_t level = storages_level(replica_storages(server->replica));
    if (question->protocol < level) { /* It would stop at the log's first word of that. */
        answer_with(answer, JOINING_REFUSED,
                    "the cluster uses peer protocol version %u, but this node supports only up to "
                    "%u: upgrade this node, and remove raft-peer-protocol from its configuration",
                    level, question->protocol);
        return;
    }
    struct join *join = join_of(server, question->self.uuid);
    join->asked_us = clock_us();
    join->settled_us = 0;
    if (is_being_removed(server, join)) {
        answer_with(answer, JOINING_WAITS, "it is removing the learner of an earlier request");
        return;
    }
    if (give_place(server, question, answer)) {
        join->is_unadmitted = false;
        return;
    }
    if (raft_leader(replica_raft(server->replica)) == 0) {
        answer_with(
            answer, JOINING_WAITS,
            "it knows no leader: start a majority of the members or, if their data is lost, "
            "recover from a lost quorum");
        return;
    }
    if (level < LEVEL_FLOOR) {
        answer_with(answer, JOINING_WAITS, "%s",
                    replica_leader_is_below_floor(server->replica) ? BELOW_FLOOR_REASON
                                                                   : "it is catching up");
        return;
    }
    if (!has_address(server, question, answer)) return;
    if (join->ticket == 0 && !find_place(server, question, join)) {
        answer_with(answer, JOINING_WAITS, "it is probing the addresses of unreachable members");
        return;
    }
    if (join->ticket == 0) begin_join(server, question, join);
    if (join->ticket == 0) {
        answer_with(answer, JOINING_WAITS, "other membership changes are pending");
        return;
    }
    look_at_ticket(server, join, answer);
    join->is_unadmitted = answer->state == JOINING_WAITS;
}

void admission_note_admitted(struct server *server, const char *uuid) {
    join_of(server, uuid)->is_unadmitted = false;
}

/* A replacement stays, because the operator's RAFT ADD has succeeded and would not be repeated. */
static void remove_if_missing(struct server *server, struct join *join) {
    const struct raft *raft = replica_raft(server->replica);
    const struct member *member = find_uuid(raft_members(raft), join->uuid);
    if (!raft_members_are_committed(raft) || raft_leader(raft) == 0) {
        join->settled_us = 0;
        return;
    }
    if (member != NULL && (member->flags != MEMBER_PROMOTE || member->replaces != 0 ||
                           is_linked(server, member->id))) {
        join->is_unadmitted = false;
        return;
    }
    if (join->settled_us == 0 || join->is_listed != (member != NULL))
        join->settled_us = server->turn_began_us;
    join->is_listed = member != NULL;
    if (server->turn_began_us - join->settled_us < link_wait_us) return;
    if (member == NULL) {
        join->is_unadmitted = false; /* A later learner would be due to another member's request. */
        return;
    }
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = member->id};
    join->removal = replica_change_members(server->replica, &change, server_moment(server));
    if (join->removal == 0) return;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Members: removing node %u at %s:%u, which stopped before its admission", member->id,
             member->host, member->port);
}

void admission_tend(struct server *server) {
    for (uint32_t i = 0; i < JOINS_MAX; i++) {
        struct join *join = &server->admission->joins[i];
        if (LIKELY(join->ticket == 0 && !join->is_unadmitted) ||
            server->turn_began_us < join->asked_us + silence_us)
            continue;
        replica_change_forget(server->replica, join->ticket);
        join->ticket = 0;
        if (join->is_unadmitted && !is_being_removed(server, join)) remove_if_missing(server, join);
    }
}
