/* removal_votes.c: this node's part in the removals that need all data members: it announces the
 * lines that it has dropped, votes on those of the others, and completes its own once all agree.
 * See docs/internals/server.md#removals. */
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "src/server/startup/machine.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/generic/edit_command.h"

/* Votes arrive one by one, so a change is logged only if it has lasted this long. */
static const uint64_t quiet_us = 500L * 1000;

enum { LOGGED_REMOVALS_MAX = 20 };

/* --- the data members ------------------------------------------------------------------------- */

struct data_member {
    uint64_t hash; /* the first field, for compare_first() */
    uint32_t port;
    char host[SHARD_HOST_SIZE];
};

struct data_members {
    struct buffer list; /* of struct data_member, ascending */
    const struct data_member *at;
    size_t count;
};

static int compare_first(const void *a, const void *b) {
    uint64_t first = *(const uint64_t *)a, second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

static void add_member(struct data_members *members, const char *uuid, const char *host,
                       uint32_t port) {
    struct data_member member = {hash_bytes(bytes_of(uuid, MEMBER_UUID_SIZE), 0), port, ""};
    const struct data_member *at = (const void *)members->list.data;
    for (size_t i = 0; i < members->count; i++)
        if (at[i].hash == member.hash) return;
    (void)snprintf(member.host, sizeof(member.host), "%s", host);
    buffer_append(&members->list, &member, sizeof(member));
    members->count++;
}

static struct data_members list_members(const struct step *step, enum edit_scope scope) {
    const struct startup_facts *facts = step->facts;
    const struct startup_directory *own = &step->startup->directory;
    struct data_members members = {0};
    for (uint32_t i = 0; i < facts->members->count; i++) {
        const struct member *member = &facts->members->at[i];
        if ((facts->witnesses & 1u << member->id) == 0)
            add_member(&members, member->id == own->id ? own->uuid : member->uuid, member->host,
                       member->port);
    }
    add_member(&members, own->uuid, "this node", 0);
    const struct shard_state *shards =
        scope == EDIT_SCOPE_CATALOG ? storages_shards(step->storages) : NULL;
    for (uint32_t i = 1; shards != NULL && i < shards->record_count; i++) {
        struct shard_members nodes;
        if (!shard_state_is_listed(shards, (uint8_t)i) ||
            shards->records[i].standing == STANDING_LOST ||
            !shard_members_decode(buffer_bytes(&shards->records[i].members), &nodes))
            continue;
        for (const struct shard_member *node = nodes.at; node < nodes.at + nodes.count; node++)
            add_member(&members, node->uuid, node->address.host, node->address.port);
    }
    qsort(members.list.data, members.count, sizeof(struct data_member), compare_first);
    members.at = (const void *)members.list.data;
    return members;
}

static const struct data_member *find_member(const struct data_members *members, uint64_t hash) {
    return bsearch(&hash, members->at, members->count, sizeof(*members->at), compare_first);
}

bool removal_is_immediate(const struct step *step, enum edit_scope scope) {
    const struct shard_state *shards = storages_shards(step->storages);
    return step->facts->members->count == 1 &&
           (scope == EDIT_SCOPE_GROUP || shards == NULL || shard_state_count_listed(shards) <= 1);
}

/* --- drops that the log lacks ----------------------------------------------------------------- */

static uint64_t basis_of(const struct step *step, const struct config_item *item,
                         const struct data_members *members) {
    uint64_t hash = edit_hash_of_cluster(step, buffer_bytes(&item->name));
    for (size_t i = 0; i < members->count; i++)
        hash = hash_chain(hash, members->at[i].hash);
    return hash;
}

void removal_drop(const struct step *step, struct config_item *item, unsigned parts) {
    struct data_members members = list_members(step, item_scope(buffer_bytes(&item->name)));
    item->drop = (struct dropped_line){edit_removal_value(step, item, parts),
                                       basis_of(step, item, &members)};
    step->startup->removals.has_drops = true;
    buffer_clear(&members.list);
}

static bool has_dropped(const struct startup *startup, struct removal removal) {
    const struct removal_row *row = removal_row_of(removal, startup->author);
    return row != NULL && (row->flags & REMOVAL_DROPPED) != 0;
}

static void note_lapse(const struct step *step, struct config_item *item, unsigned parts,
                       struct bytes reason) {
    struct buffer edit = {0}, remedy = {0};
    edit_note_skipped(step, item, parts);
    edit_print(step, buffer_bytes(&item->name), parts, &edit);
    edit_print_remedy(step, buffer_bytes(&item->name), parts, &remedy);
    step_log(step, LOG_LEVEL_WARNING,
             "Configuration edit cancelled: %.*s (%.*s). To apply it, run %.*s", (int)edit.size,
             edit.data, (int)reason.size, reason.data, (int)remedy.size, remedy.data);
    buffer_clear(&edit);
    buffer_clear(&remedy);
}

/* Takes the next item of this scope whose drop is only in the record. Start with *at = 0. */
static struct config_item *next_drop(const struct step *step, enum edit_scope scope, uint32_t *at) {
    const struct config_record *record = &step->startup->record;
    while (step->startup->removals.has_drops && *at < config_record_count(record)) {
        struct config_item *item = config_record_at(record, (*at)++);
        if (item->drop.value != 0 && item_scope(buffer_bytes(&item->name)) == scope) return item;
    }
    return NULL;
}

static void end_drop(const struct step *step, struct config_item *item) {
    item->drop = (struct dropped_line){0};
    step->actions->writes_record |= step->startup->phase != PHASE_APPLYING;
}

/* Until the log has the vote, the record stands in for the log's rules: a change of the
 * value or of the members cancels the removal. Returns whether a drop is left. */
static bool review_drops(const struct step *step, enum edit_scope scope,
                         const struct data_members *members) {
    const struct removals *removals = &storages_edits(step->storages, scope)->removals;
    struct config_item *item;
    bool is_left = false;
    for (uint32_t at = 0; (item = next_drop(step, scope, &at)) != NULL;) {
        if (!item->kept.is_set ||
            item->drop.value !=
                edit_removal_value(step, item, edit_removal_parts(item->drop.value)) ||
            has_dropped(step->startup, removals_find(removals, item->hash, item->drop.value))) {
            end_drop(step, item);
        } else if (item->drop.basis != basis_of(step, item, members) ||
                   edit_is_cancelled(step, item)) {
            note_lapse(step, item, edit_removal_parts(item->drop.value),
                       BYTES("the value or the members have changed since"));
            end_drop(step, item);
        } else {
            is_left = true;
        }
    }
    return is_left;
}

/* --- votes ------------------------------------------------------------------------------------ */

static struct config_item *item_of(const struct step *step, struct removal removal) {
    return config_record_find(&step->startup->record, removal.rows->item);
}

/* Only members whose own line has changed loosen the default user, or give up the value of CONFIG
 * SET maxmemory. Otherwise one restored file would be enough. */
static bool agrees(const struct step *step, struct removal removal) {
    uint64_t item = removal.rows->item, value = removal.rows->value;
    bool needs_drop =
        item == hash_bytes(ITEM_DEFAULT_USER, 0) || item == hash_bytes(ITEM_MAXMEMORY, 0);
    return (!needs_drop || has_dropped(step->startup, removal)) &&
           edit_removal_value(step, item_of(step, removal), edit_removal_parts(value)) == value;
}

/* Only a member that has dropped the line completes a removal. */
static bool has_dropper(struct removal removal, const struct data_members *members) {
    for (const struct removal_row *row = removal.rows; row < removal.rows + removal.count; row++)
        if ((row->flags & REMOVAL_DROPPED) != 0 && find_member(members, row->member) != NULL)
            return true;
    return false;
}

static bool lists_all(struct removal removal, const struct data_members *members) {
    size_t listed = 0;
    for (size_t i = 0; i < removal.count; i++)
        listed += find_member(members, removal.rows[i].member) != NULL;
    return listed == members->count;
}

static int compare_votes(const void *a, const void *b) {
    const struct removal_vote *first = a, *second = b;
    return first->item != second->item ? compare_first(a, b)
                                       : compare_first(&first->value, &second->value);
}

/* The votes that the log lacks. A vote also adds the members that have joined to the removal. */
static void list_votes(const struct step *step, enum edit_scope scope,
                       const struct data_members *members, struct buffer *votes) {
    const struct startup *startup = step->startup;
    const struct config_item *item;
    for (uint32_t at = 0; (item = next_drop(step, scope, &at)) != NULL;)
        buffer_append(votes, &(struct removal_vote){item->hash, item->drop.value, STANCE_DROPS},
                      sizeof(struct removal_vote));
    struct removal removal;
    for (size_t at = 0;
         removals_next(&storages_edits(step->storages, scope)->removals, &at, &removal);) {
        item = item_of(step, removal);
        if (item != NULL && item->drop.value == removal.rows->value) continue;
        const struct removal_row *row = removal_row_of(removal, startup->author);
        struct removal_vote vote = {removal.rows->item, removal.rows->value, STANCE_KEEPS};
        bool is_due = row != NULL && row->flags != 0;
        if (agrees(step, removal)) {
            vote.stance = startup->removals.has_settled ? STANCE_AGREES : STANCE_AGREES_AT_START;
            is_due = has_dropper(removal, members) &&
                     (!lists_all(removal, members) || (row->flags & REMOVAL_AGREES) == 0);
        }
        if (is_due) buffer_append(votes, &vote, sizeof(vote));
    }
    if (votes->size > 0)
        qsort(votes->data, votes->size / sizeof(struct removal_vote), sizeof(struct removal_vote),
              compare_votes);
}

static bool propose_ballot(const struct step *step, enum edit_scope scope,
                           const struct data_members *members, bool only_withdraws) {
    struct log_arguments *proposal = &step->actions->proposal;
    struct buffer all = {0}, votes = {0}, hashes = {0};
    uint64_t count = INT64_MAX; /* Only a drop depends on the history. */
    list_votes(step, scope, members, &all);
    const struct removal_vote *vote = (const void *)all.data;
    for (size_t i = 0; i < all.size / sizeof(*vote); i++) {
        if (only_withdraws && vote[i].stance != STANCE_KEEPS) continue;
        if (vote[i].stance == STANCE_DROPS) count = storages_edits(step->storages, scope)->count;
        buffer_append(&votes, &vote[i], sizeof(*vote));
    }
    buffer_clear(&all);
    if (votes.size == 0) return false;
    for (size_t i = 0; i < members->count; i++)
        buffer_append_u64(&hashes, members->at[i].hash);
    edit_add_head(step, (struct edit){.author = step->startup->author}, count);
    log_arguments_add(proposal, BYTES(EDIT_VOTE));
    log_arguments_add(proposal, scope == EDIT_SCOPE_GROUP ? BYTES(EDIT_VOTE_IN_GROUP)
                                                          : BYTES(EDIT_VOTE_IN_CATALOG));
    log_arguments_add(proposal, buffer_bytes(&hashes));
    log_arguments_add(proposal, buffer_bytes(&votes));
    buffer_clear(&votes);
    buffer_clear(&hashes);
    return true;
}

/* While the removal of a restricted default user's line has not taken effect, the other users may
 * be the only way in. */
static bool awaits_default_user(const struct step *step, const struct config_item *item) {
    const struct startup *startup = step->startup;
    struct bytes name;
    if (!item_is_user(buffer_bytes(&item->name), &name) || bytes_equal(name, BYTES("default")) ||
        !config_record_find(&startup->record, hash_bytes(ITEM_DEFAULT_USER, 0))->kept.is_set)
        return false;
    const struct user *user = storages_user(step->storages, startup->registry, USER_DEFAULT);
    return user != NULL && ((user->flags & USER_ON) == 0 || !user_is_free(user));
}

/* Requires that the log has this node's votes, and so all members. */
static bool propose_completion(const struct step *step, enum edit_scope scope) {
    struct removal_state *state = &step->startup->removals;
    struct removal removal;
    for (size_t at = 0;
         removals_next(&storages_edits(step->storages, scope)->removals, &at, &removal);) {
        if (!removal_is_agreed(removal) || !has_dropped(step->startup, removal)) continue;
        struct config_item *item = item_of(step, removal);
        if (item == NULL || awaits_default_user(step, item) ||
            (state->completed != NULL &&
             !edit_must_follow(step, buffer_bytes(&state->completed->name),
                               buffer_bytes(&item->name))))
            continue;
        state->completed = item;
        state->value = removal.rows->value;
        if (scope == EDIT_SCOPE_CATALOG) break;
    }
    if (state->completed == NULL) return false;
    if (bytes_equal(buffer_bytes(&state->completed->name), ITEM_SOURCE)) {
        log_arguments_add_words(&step->actions->proposal, BYTES("raft replicaof no one"));
        return true;
    }
    edit_add_head(step, (struct edit){state->completed->hash, state->value, EDIT_BY_ALL},
                  storages_edits(step->storages, scope)->count);
    edit_add_command(step, buffer_bytes(&state->completed->name), edit_removal_parts(state->value));
    return true;
}

static bool has_removals(const struct step *step, enum edit_scope scope) {
    return step->startup->removals.has_drops ||
           storages_edits(step->storages, scope)->removals.rows.size > 0;
}

/* The other members must not complete a removal while this node is deciding on its edits. */
void withdrawal_propose(const struct step *step) {
    struct removal_state *state = &step->startup->removals;
    if (step->startup->phase != PHASE_APPLYING || state->has_withdrawn) return;
    bool has_proposed = false;
    for (enum edit_scope scope = 0; !has_proposed && scope < EDIT_SCOPES; scope++) {
        struct data_members members = list_members(step, scope);
        has_proposed =
            edits_are_tracked(step->storages, scope) && propose_ballot(step, scope, &members, true);
        buffer_clear(&members.list);
    }
    state->has_withdrawn = !has_proposed;
}

void removal_propose(const struct step *step) {
    struct startup *startup = step->startup;
    struct removal_state *state = &startup->removals;
    if (startup->phase < PHASE_APPLYING || startup->edits.next < startup->edits.count ||
        step->facts->now_us < startup->review_us)
        return;
    bool has_drops = false, has_proposed = false;
    state->completed = NULL;
    for (enum edit_scope scope = 0; !has_proposed && scope < EDIT_SCOPES; scope++) {
        if (!has_removals(step, scope)) continue;
        struct data_members members = list_members(step, scope);
        has_drops |= review_drops(step, scope, &members);
        state->scope = scope;
        has_proposed =
            edits_are_tracked(step->storages, scope) &&
            (propose_ballot(step, scope, &members, false) || propose_completion(step, scope));
        buffer_clear(&members.list);
    }
    if (has_proposed) return;
    state->has_drops = has_drops;
    state->is_settled = state->has_settled = true;
}

void removal_done(const struct step *step, struct bytes reply) {
    struct removal_state *state = &step->startup->removals;
    struct bytes error = bytes_slice(reply, 1, SIZE_MAX);
    struct config_item *item = state->completed;
    if (bytes_equal(reply, BYTES("+SKIPPED"))) return;
    state->is_settled |= reply_is_failure(reply); /* The start does not wait for another attempt. */
    if (item == NULL) {
        if (reply_is_failure(reply) && !reply_is_refusal(reply)) return;
        for (uint32_t at = 0; (item = next_drop(step, state->scope, &at)) != NULL;) {
            if (reply_is_refusal(reply))
                note_lapse(step, item, edit_removal_parts(item->drop.value), error);
            end_drop(step, item);
        }
    } else if (reply_is_refusal(reply)) {
        state->keeps_source |= bytes_equal(buffer_bytes(&item->name), ITEM_SOURCE);
        note_lapse(step, item, edit_removal_parts(state->value), error);
    } else if (!reply_is_failure(reply)) {
        struct buffer edit = {0};
        edit_print(step, buffer_bytes(&item->name), edit_removal_parts(state->value), &edit);
        step_log(step, LOG_LEVEL_WARNING, "Configuration edit applied to the cluster: %.*s",
                 (int)edit.size, edit.data);
        buffer_clear(&edit);
    }
}

/* --- reports ---------------------------------------------------------------------------------- */

struct report {
    bool logs;
    uint32_t count;
    uint64_t hash;
};

static void print_member(const struct data_member *member, struct buffer *out) {
    if (out->size > 0) buffer_append_format(out, ", ");
    buffer_append_format(out, "%s:%u", member->host, member->port);
}

/* `removal` has no rows while the drop is only in the record. */
static void print_waiting(const struct step *step, struct removal removal,
                          const struct data_members *members, struct buffer *out) {
    for (const struct data_member *at = members->at; at < members->at + members->count; at++) {
        const struct removal_row *row = removal_row_of(removal, at->hash);
        bool has_agreed = row != NULL ? (row->flags & REMOVAL_AGREES) != 0
                                      : removal.count == 0 && at->hash == step->startup->author;
        if (!has_agreed) print_member(at, out);
    }
    for (const struct removal_row *row = removal.rows;
         row != NULL && row < removal.rows + removal.count; row++) {
        if ((row->flags & REMOVAL_AGREES) != 0 || find_member(members, row->member) != NULL)
            continue;
        buffer_append_format(out, "%sa member that has left", out->size > 0 ? ", " : "");
        break;
    }
}

static void report_removal(const struct step *step, const struct config_item *item, uint64_t value,
                           struct bytes waiting, struct report *report) {
    if (waiting.size == 0) return;
    report->hash = hash_bytes(waiting, hash_chain(report->hash, item->hash));
    if (report->count++ >= (report->logs ? LOGGED_REMOVALS_MAX : 1)) return;
    struct removal_texts texts = removal_print(step, item, value, !report->logs);
    struct buffer line = texts.line, remedy = texts.remedy;
    const char *advice = bytes_equal(buffer_bytes(&item->name), ITEM_MAXMEMORY)
                             ? "Make the same edit"
                             : "Restore the line where it is missing, or remove it";
    if (report->logs)
        step_log(step, LOG_LEVEL_WARNING,
                 "Configuration edit is pending: removal of %.*s waits for %.*s. %s on all data "
                 "nodes. To apply it now, run %.*s",
                 (int)line.size, line.data, (int)waiting.size, waiting.data, advice,
                 (int)remedy.size, remedy.data);
    else
        (void)snprintf(step->startup->status.removal, sizeof(step->startup->status.removal),
                       "The removal of %.*s waits for %.*s%s. To apply it now, run %.*s.",
                       (int)line.size, line.data, waiting.size < 200 ? (int)waiting.size : 200,
                       waiting.data, waiting.size > 200 ? "…" : "", (int)remedy.size, remedy.data);
    buffer_clear(&line);
    buffer_clear(&remedy);
}

static void report_scope(const struct step *step, enum edit_scope scope, struct report *report) {
    struct data_members members = list_members(step, scope);
    struct buffer waiting = {0};
    const struct config_item *item;
    for (uint32_t at = 0; (item = next_drop(step, scope, &at)) != NULL; waiting.size = 0) {
        print_waiting(step, (struct removal){0}, &members, &waiting);
        report_removal(step, item, item->drop.value, buffer_bytes(&waiting), report);
    }
    struct removal removal;
    for (size_t at = 0;
         removals_next(&storages_edits(step->storages, scope)->removals, &at, &removal);
         waiting.size = 0) {
        item = item_of(step, removal);
        if (item == NULL || !has_dropper(removal, &members)) continue;
        print_waiting(step, removal, &members, &waiting);
        if (waiting.size == 0 && awaits_default_user(step, item))
            buffer_append_format(&waiting, "that of user default");
        report_removal(step, item, removal.rows->value, buffer_bytes(&waiting), report);
    }
    buffer_clear(&waiting);
    buffer_clear(&members.list);
}

static struct report report_all(const struct step *step, bool logs) {
    struct report report = {.logs = logs};
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++)
        if (has_removals(step, scope)) report_scope(step, scope, &report);
    return report;
}

void removals_report(const struct step *step) {
    struct removal_state *state = &step->startup->removals;
    step->startup->status.removal[0] = '\0';
    struct report report = report_all(step, false);
    uint64_t pending = report.hash;
    step->startup->status.pending_edits = report.count;
    if (pending != state->pending) state->pending_us = step->facts->now_us;
    state->pending = pending;
    bool is_starting = !step->startup->status.is_ready;
    if (pending == state->logged ||
        (!is_starting && step->facts->now_us - state->pending_us < quiet_us))
        return;
    state->logged = pending;
    uint32_t count = report_all(step, true).count;
    if (count == 0)
        step_log(step, LOG_LEVEL_NOTICE, "No removal of a configured line is pending any more");
    else if (count > LOGGED_REMOVALS_MAX)
        step_log(step, LOG_LEVEL_WARNING, "%u more removals are pending",
                 count - LOGGED_REMOVALS_MAX);
}
