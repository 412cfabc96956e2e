/* The start-up state machines of a cluster, on one log, with edits, commands, kills, lagging and
 * joining nodes, a witness, an upgrade and a full history; and that of a single node. A model that
 * knows only the files and the order of events checks every change of the users and settings, and
 * that every edit takes effect unless a rule of the manual skips it. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/random.h"
#include "src/server/commands/registry.h"
#include "src/server/config/config_lines.h"
#include "src/server/config/user_lines.h"
#include "src/server/startup/startup.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/replaced_values.h"

enum { NODES = 6, WITNESS = 3, VALUES = 5, FRESH = VALUES, ENTRIES_MAX = 4096 };

/* The lines of the files. Each has one value, which is 0 if it is missing: a password of the
 * default user, one of the user "a", and maxmemory-samples above its default. */
enum line { LINE_DEFAULT, LINE_USER, LINE_SETTING, LINES };
enum { DEFAULT_SAMPLES = 5 };

struct files {
    int values[LINES];
    bool names_default; /* the password is in `user default`, not in requirepass */
    bool has_empty;     /* a missing password of "default" is an empty one */
    bool may_write;     /* the user "a" */
    int min_replicas;
};

/* What is in force. Bit v: password v is accepted; bit 0: none is needed, or there is no user. */
struct rights_in_force {
    unsigned values[LINES];
    bool may_write;
};

/* A start that has applied its edits, at this length of the log. */
struct past_start {
    uint32_t at;
    uint32_t
        since; /* the history counts from here, which is earlier if a missing line has returned */
    int values[LINES];
};

struct node {
    bool is_member, is_old, has_started;
    struct files files, running, recorded; /* on disk; at this start; at the last complete one */
    struct buffer record;

    struct startup *machine; /* NULL: it is down */
    struct config config;
    struct bootstrap_plan plan;
    struct storages *storages;
    uint32_t applied, barrier;
    bool serves, is_writing, is_recorded, is_submitting;
    struct log_arguments proposal;
    uint32_t proposed; /* its place in the log, from 1 */
    struct buffer reply, log;

    /* The model. */
    unsigned replaced[LINES]; /* by a command or another node, since its previous start */
    bool lost_write;
    bool has_edited[LINES]; /* since then, in a start that may not have been completed */
    bool may_lack[LINES], has_had_default;
    struct past_start previous;         /* the last one in the record */
    struct past_start with_line[LINES]; /* the last one that had each line, or all zero */
    bool has_finished;
    uint64_t joined_us, proposed_us; /* a new member does not stop a proposal that is in flight */
    bool knows_state;                /* the record of the previous start is of this release */
    uint32_t began, finished_at;     /* the lengths of the log at this start */
    uint32_t followed, seen; /* the entries that it has seen while running; those in its record */
};

struct world {
    uint64_t seed, now_us;
    struct random random;
    struct node nodes[NODES];
    struct members members;
    struct storages *truth;
    struct log_arguments entries[ENTRIES_MAX]; /* an empty one raises the feature level */
    struct buffer replies[ENTRIES_MAX];
    uint32_t entry_count;
    struct rights_in_force states[ENTRIES_MAX + 1]; /* by the length of the log */
    const struct node *authors[ENTRIES_MAX];
    uint32_t filled_at; /* the length of the log when the history last overflowed */
    bool is_single;
    bool level_may_rise;    /* the leader has not heard from a member */
    bool is_blocked[LINES]; /* by a command or a member that has left, until the next drop */
    bool has_tracking;      /* all nodes have started at the newest level */
};

static struct command_registry *registry;
static struct { uint32_t applied, skipped, completed, due, excepted; } seen;

static bool is_traced;

/* `node` is NULL for the operator. */
static void trace(const struct world *world, const struct node *node, const char *what,
                  struct bytes text) {
    if (is_traced)
        (void)fprintf(stderr, "%d %s %.*s\n", node == NULL ? -1 : (int)(node - world->nodes), what,
                      (int)text.size, text.data);
}

static bool chance(struct world *world, uint64_t one_in) {
    return random_below(&world->random, one_in) == 0;
}

static bool is_data_member(const struct world *world, int index) {
    return world->nodes[index].is_member && index != WITNESS;
}

/* --- the log ---------------------------------------------------------------------------------- */

/* Stands for thousands of commands about other users, which would take too long. */
static void fill_history(struct storages *storages) {
    struct edit_history *history = &storages->edits[EDIT_SCOPE_CATALOG];
    const struct edit note = {1, replaced_value(REPLACED_USER), EDIT_BY_COMMAND};
    history->edits.size = 0;
    for (int i = 0; i <= EDIT_HISTORY_MAX; i++)
        edit_history_add(history, note);
}

static void apply(struct storages *storages, const struct log_arguments *entry,
                  struct buffer *out) {
    if (entry->count == 0) {
        storages_raise_level(storages, LEVEL_NEWEST);
        return;
    }
    if (bytes_equal(entry->args[0], BYTES("fill"))) {
        fill_history(storages);
        return;
    }
    struct reply reply = {.out = out, .protocol = 2};
    struct command_call call = {.command = command_lookup(registry, entry->args, entry->count),
                                .registry = registry,
                                .storages = storages,
                                .args = entry->args,
                                .count = entry->count,
                                .reply = &reply};
    storages_run(&call);
    out->size -= strlen("\r\n");
}

static void print_password(int value, struct buffer *out) {
    char password[8];
    password_digest(bytes_of(password, (size_t)sprintf(password, "p%d", value)),
                    buffer_reserve(out, PASSWORD_SIZE));
    out->size += PASSWORD_SIZE;
}

static unsigned logins_of(const struct user *user) {
    if (user == NULL || (user->flags & USER_NEEDS_NO_PASSWORD) != 0) return 1;
    char empty[PASSWORD_SIZE];
    password_digest(BYTES(""), empty);
    unsigned logins = user_accepts(user, bytes_of(empty, sizeof(empty)));
    for (int value = 1; value <= FRESH; value++) {
        struct buffer digest = {0};
        print_password(value, &digest);
        logins |= (unsigned)user_accepts(user, buffer_bytes(&digest)) << value;
        buffer_clear(&digest);
    }
    return logins;
}

static struct rights_in_force in_force(struct storages *storages) {
    const struct account *account = storages_find_user(storages, BYTES("a"));
    struct rights_in_force rights = {0};
    rights.values[LINE_DEFAULT] = logins_of(storages_user(storages, registry, USER_DEFAULT));
    const struct user *user = account ? storages_user(storages, registry, account->number) : NULL;
    rights.values[LINE_USER] = logins_of(user);
    uint16_t set = rights_find(storages_rights(storages, registry), BYTES("set"));
    rights.may_write = user != NULL && command_rules_have(&user->selectors[0].commands, set);
    rights.values[LINE_SETTING] =
        1u << (storages_settings(storages)->maxmemory_samples - DEFAULT_SAMPLES);
    return rights;
}

/* --- the model -------------------------------------------------------------------------------- */

static bool is_changed(const struct node *node, enum line line) {
    const struct files *now = &node->running, *before = &node->recorded;
    return now->values[line] != before->values[line] ||
           (line == LINE_DEFAULT && now->names_default != before->names_default) ||
           (line == LINE_DEFAULT && now->has_empty != before->has_empty) ||
           (line == LINE_USER && now->may_write != before->may_write);
}

static bool is_same(struct rights_in_force one, struct rights_in_force other, enum line line) {
    return one.values[line] == other.values[line] &&
           (line != LINE_USER || one.may_write == other.may_write);
}

static bool has_line_in_force(struct rights_in_force rights, const struct files *files,
                              enum line line) {
    return rights.values[line] == 1u << files->values[line] &&
           (line != LINE_USER || rights.may_write == files->may_write);
}

static void check_removal(struct world *world, struct node *author, enum line line,
                          unsigned removed) {
    cr_assert(world->is_single || !world->is_blocked[line], "seed %lu: a cancelled removal of %d",
              world->seed, line);
    cr_assert(line != LINE_DEFAULT || removed == 1u << author->with_line[line].values[line],
              "seed %lu: the removed password is not that of the line", world->seed);
    for (int i = 0; i < NODES; i++) {
        const struct node *node = &world->nodes[i];
        if (!is_data_member(world, i) || node->joined_us >= author->proposed_us) continue;
        cr_assert(node->may_lack[line] && !node->is_old &&
                      (line != LINE_DEFAULT || node->has_had_default),
                  "seed %lu: line %d was removed without node %d", world->seed, line, i);
    }
    author->has_edited[line] |= world->is_single;
    seen.completed++;
}

/* The others must not complete the removal of a line that has returned while its node applies
 * further edits. */
static void check_withdrawal(struct world *world, const struct node *author) {
    const struct startup_directory directory = {.uuid = {(char)(author - world->nodes + 1)}};
    uint64_t member = hash_bytes(bytes_of(directory.uuid, sizeof(directory.uuid)), 0);
    const char *const names[LINES] = {
        [LINE_USER] = EDIT_ITEM_USER "a", [LINE_SETTING] = "maxmemory-samples"};
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        struct removal removal;
        for (size_t at = 0;
             removals_next(&storages_edits(world->truth, scope)->removals, &at, &removal);) {
            const struct removal_row *row = removal_row_of(removal, member);
            for (enum line line = LINE_USER; row != NULL && line < LINES; line++)
                cr_assert(row->item != hash_bytes(bytes_of_text(names[line]), 0) ||
                              author->running.values[line] == 0 || row->flags == 0,
                          "seed %lu: it still votes against its line %d", world->seed, line);
        }
    }
}

/* Whether a node of a cluster may bring back a value that was replaced since its previous start. */
static bool may_repeat(const struct world *world, const struct node *author, enum line line,
                       struct rights_in_force before) {
    bool is_as_before = is_same(before, world->states[author->previous.at], line);
    bool is_forgotten = world->filled_at > author->previous.at;
    if (line == LINE_USER) return is_forgotten && (is_as_before || author->has_edited[line]);
    bool is_as_in_files = before.values[line] == 1u << author->recorded.values[line];
    if (line == LINE_DEFAULT) return is_forgotten;
    return is_forgotten || is_as_before || is_as_in_files;
}

/* Below the newest level, a node cannot see that a command has set a value and put the old one
 * back, so there the model requires only that the value is that of an edit. */
static void check_edit(struct world *world, struct node *author, enum line line, unsigned added,
                       struct rights_in_force before) {
    cr_assert_eq(added, 1u << author->running.values[line], "seed %lu: not in the files",
                 world->seed);
    cr_assert(is_changed(author, line) || author->has_edited[line],
              "seed %lu: the unchanged line %d was applied", world->seed, line);
    cr_assert(!world->has_tracking || (author->replaced[line] & added) == 0 || world->is_single ||
                  may_repeat(world, author, line, before),
              "seed %lu: line %d has brought back a replaced value", world->seed, line);
    check_withdrawal(world, author);
    author->has_edited[line] = true;
    seen.applied++;
}

/* `author` is NULL for a command. */
static void check_change(struct world *world, struct node *author, struct rights_in_force before) {
    struct rights_in_force after = in_force(world->truth);
    for (enum line line = 0; line < LINES; line++) {
        unsigned added = after.values[line] & ~before.values[line];
        bool is_removal = author != NULL && (added & 1) != 0;
        if (is_removal)
            check_removal(world, author, line, before.values[line]);
        else if (author != NULL && added != 0)
            check_edit(world, author, line, added, before);
        bool is_deleted = line == LINE_USER && (added & 1) != 0;
        for (struct node *node = world->nodes; !is_removal && node < world->nodes + NODES; node++)
            if (node != author)
                node->replaced[line] |=
                    before.values[line] & ~after.values[line] & (is_deleted ? ~0u : ~1u);
    }
    if (author != NULL && after.may_write && !before.may_write)
        cr_assert(author->running.may_write && (!world->has_tracking || !author->lost_write ||
                                                before.values[LINE_USER] == 1 || world->is_single ||
                                                may_repeat(world, author, LINE_USER, before)),
                  "seed %lu: a revoked right has returned", world->seed);
    for (struct node *node = world->nodes; node < world->nodes + NODES; node++)
        node->lost_write |=
            node != author && before.may_write && !after.may_write && after.values[LINE_USER] != 1;
}

/* At the previous start. An empty password counts as a removed line. */
static bool was_dropped(const struct node *node, enum line line) {
    return node->recorded.values[line] == 0 &&
           (node->with_line[line].values[line] != 0 ||
            (line == LINE_DEFAULT && node->recorded.names_default));
}

/* Whether the entry has taken away a part of what the line gives. */
static bool has_replaced(const struct world *world, uint32_t entry, const struct files *files,
                         enum line line) {
    struct rights_in_force before = world->states[entry], after = world->states[entry + 1];
    if ((before.values[line] & ~after.values[line] & 1u << files->values[line]) != 0) return true;
    return line == LINE_USER && before.values[line] != 1 &&
           (after.values[line] == 1 ||
            (before.may_write == files->may_write && after.may_write != files->may_write));
}

/* Whether no rule of a cluster skips the added or changed line, at any length of the log from
 * the node's start up to `end`. A line that was missing counts from the last start that had it. */
static bool is_due_in_cluster(const struct world *world, const struct node *node, enum line line,
                              uint32_t end) {
    const struct past_start *last = &node->with_line[line];
    bool was_missing = was_dropped(node, line);
    if (was_missing && last->values[line] == node->running.values[line]) return false;
    uint32_t since = was_missing ? last->since : node->previous.since;
    bool is_as_before = node->knows_state && (!was_missing || line == LINE_SETTING),
         is_replaced = false, is_superseded = false;
    for (uint32_t entry = since; entry + 1 < end; entry++) {
        is_replaced |= has_replaced(world, entry, &node->running, line);
        is_superseded |= world->authors[entry] != NULL && world->authors[entry] != node &&
                         entry >= node->seen &&
                         !is_same(world->states[entry], world->states[entry + 1], line);
    }
    for (uint32_t at = node->began; at < end; at++)
        is_as_before &= is_same(world->states[at], world->states[node->previous.at], line) &&
                        (line != LINE_USER || world->states[at].values[line] != 1);
    if (world->has_tracking && world->filled_at < since && !is_replaced && !is_superseded)
        return true;
    bool is_excepted = is_as_before && (line == LINE_SETTING || !is_replaced);
    seen.excepted += is_excepted;
    return is_excepted;
}

/* A removed line opens the default user only if that has the line's password. */
static bool is_due_alone(const struct world *world, const struct node *node, enum line line,
                         uint32_t end) {
    if (line != LINE_DEFAULT || node->running.values[line] != 0) return true;
    for (uint32_t at = node->began; at < end; at++)
        if (world->states[at].values[line] != 1u << node->recorded.values[line]) return false;
    return node->knows_state;
}

/* In a start that it did not complete. */
static bool has_applied_before(const struct world *world, const struct node *node, enum line line) {
    for (uint32_t at = node->previous.at; at < node->began; at++)
        if (world->authors[at] == node && !is_same(world->states[at], world->states[at + 1], line))
            return true;
    return false;
}

/* Call when the node has decided all of its edits. */
static void check_edits_apply(const struct world *world, const struct node *node) {
    for (enum line line = 0; line < LINES; line++) {
        if (!is_changed(node, line) || has_applied_before(world, node, line)) continue;
        uint32_t end = node->began;
        while (end <= node->applied && !has_line_in_force(world->states[end], &node->running, line))
            end++;
        bool is_due = world->is_single ? is_due_alone(world, node, line, end)
                                       : node->running.values[line] != 0 &&
                                             is_due_in_cluster(world, node, line, end);
        cr_assert(!is_due || end <= node->applied, "seed %lu: the edit of line %d is lost",
                  world->seed, line);
        seen.due += is_due;
    }
}

static void commit(struct world *world, struct node *author, struct log_arguments *entry) {
    cr_assert_lt(world->entry_count, ENTRIES_MAX, "seed %lu: the nodes never rest", world->seed);
    trace(world, author, entry->count == 0 ? "new level" : "commits", buffer_bytes(&entry->text));
    struct rights_in_force before = in_force(world->truth);
    bool is_bootstrap = world->nodes[0].recorded.values[LINE_SETTING] < 0;
    log_arguments_end(entry);
    apply(world->truth, entry, &world->replies[world->entry_count]);
    world->authors[world->entry_count] = author;
    world->entries[world->entry_count++] = *entry;
    world->states[world->entry_count] = in_force(world->truth);
    *entry = (struct log_arguments){0};
    if (!is_bootstrap) check_change(world, author, before);
}

/* --- a node ----------------------------------------------------------------------------------- */

static void print_files(const struct files *files, struct buffer *text) {
    const int *values = files->values;
    const char *form = files->names_default ? "user default on ~* &* +@all >" : "requirepass ";
    if (values[LINE_DEFAULT] != 0)
        buffer_append_format(text, "%sp%d\n", form, values[LINE_DEFAULT]);
    else if (files->has_empty)
        buffer_append_format(text, "%s%s\n", form, files->names_default ? "" : "\"\"");
    if (values[LINE_USER] != 0)
        buffer_append_format(text, "user a on >p%d ~* +get%s\n", values[LINE_USER],
                             files->may_write ? " +set" : "");
    if (files->min_replicas != 0)
        buffer_append_format(text, "min-replicas-to-write %d\n", files->min_replicas);
    if (values[LINE_SETTING] != 0)
        buffer_append_format(text, "maxmemory-samples %d\n",
                             DEFAULT_SAMPLES + values[LINE_SETTING]);
}

static void load_files(const struct world *world, struct node *node, struct log_arguments *users) {
    struct buffer text = {0}, error = {0};
    struct config_words words = {0};
    print_files(&node->files, &text);
    trace(world, node, "starts with\n", buffer_bytes(&text));
    config_init(&node->config);
    struct bytes rest = buffer_bytes(&text);
    for (struct bytes line; config_next_line(&rest, &line);)
        cr_assert_neq(config_read_line(&node->config, line, &words, &error), CONFIG_LINE_WRONG);
    user_lines_add(&node->config, users);
    log_arguments_end(users);
    config_words_clear(&words);
    buffer_clear(&text);
}

static void write_record(struct node *node) {
    node->record.size = 0;
    startup_encode_record(node->machine, &node->record);
    node->is_writing = false;
    node->seen = node->followed;
}

static struct startup_facts facts_of(struct world *world, struct node *node) {
    int leader = 0;
    while (!is_data_member(world, leader) || world->nodes[leader].machine == NULL)
        leader++;
    return (struct startup_facts){.now_us = world->now_us,
                                  .storages = node->storages,
                                  .is_running = true,
                                  .is_alone = world->is_single,
                                  .has_leader = node->serves,
                                  .leads = node == &world->nodes[leader],
                                  .serves = node->serves,
                                  .has_caught_up = node->serves && node->applied >= node->barrier,
                                  .level_may_rise = world->level_may_rise,
                                  .members = &world->members,
                                  .witnesses = 1u << (WITNESS + 1),
                                  .reply = buffer_bytes(&node->reply),
                                  .is_submitting = node->is_submitting,
                                  .is_writing_record = node->is_writing};
}

/* Release 0.22 stores only the first part of the record, and 0.23 the first two. */
static void cut_record(struct node *node, const char *next_part) {
    const char *end = memmem(node->record.data, node->record.size, next_part, strlen(next_part));
    if (end != NULL) node->record.size = (size_t)(end - node->record.data);
    node->knows_state = false;
}

static void upgrade(struct world *world, struct node *node) {
    if (node->is_old)
        cut_record(node, "\"tracked\"");
    else if (chance(world, 16))
        cut_record(node, "\"passwords\"");
    node->is_old = false;
}

static void note_lines(struct node *node, const struct files *files, uint32_t at) {
    node->previous.at = node->previous.since = at;
    memcpy(node->previous.values, files->values, sizeof(files->values));
    for (enum line line = 0; line < LINES; line++)
        if (files->values[line] != 0) node->with_line[line] = node->previous;
}

/* The files may have been edited before the start that lacked the line. */
static void note_returned_lines(struct node *node) {
    uint32_t *since = &node->previous.since;
    for (enum line line = 0; line < LINES; line++) {
        const struct past_start *last = &node->with_line[line];
        bool is_back = line == LINE_DEFAULT ? is_changed(node, line)
                                            : last->values[line] == node->running.values[line];
        if (!was_dropped(node, line) || !is_back) continue;
        *since = last->since < *since ? last->since : *since;
        node->knows_state = false;
    }
    for (enum line line = 0; line < LINES; line++)
        if (node->recorded.values[line] != 0) node->with_line[line].since = *since;
}

static void start(struct world *world, struct node *node, bool is_new) {
    if (node->has_started) upgrade(world, node);
    struct log_arguments users = {0};
    load_files(world, node, &users);
    node->machine = startup_create(&node->config, registry, false, &users);
    log_arguments_clear(&users);
    struct startup_directory directory = {.id = (uint32_t)(node - world->nodes) + 1,
                                          .is_alone = world->is_single,
                                          .is_new = is_new,
                                          .own_plan = &node->plan,
                                          .previous_source = "",
                                          .has_record = node->has_started,
                                          .record = buffer_bytes(&node->record)};
    directory.uuid[0] = (char)directory.id;
    struct startup_facts facts = facts_of(world, node);
    struct startup_actions actions = {0};
    struct buffer error = {0};
    cr_assert(startup_begin(node->machine, &directory, &facts, &actions, &error));
    if (actions.writes_record) write_record(node);
    startup_actions_clear(&actions);

    node->has_had_default |= node->running.names_default;
    node->running = node->files;
    if (!node->has_started) note_lines(node, &node->files, 0);
    if (!node->has_started && !is_new) node->recorded = node->files;
    if (!world->is_single) note_returned_lines(node);
    node->has_started = true;
    node->is_recorded = node->has_finished = false;
    node->barrier = node->began = world->entry_count;
    node->followed = node->seen;
    node->log.size = 0;
    for (enum line line = 0; line < LINES; line++)
        node->may_lack[line] |= node->files.values[line] == 0;
    node->has_had_default |= node->files.values[LINE_DEFAULT] != 0;
    if (is_changed(node, LINE_DEFAULT) && node->running.values[LINE_DEFAULT] != 0 && !is_new &&
        node->running.values[LINE_DEFAULT] != node->recorded.values[LINE_DEFAULT])
        cr_assert(startup_awaits_user(startup_status(node->machine), BYTES("default")),
                  "seed %lu: the old password is accepted meanwhile", world->seed);
}

/* A proposal may outlive its node, but not enter the log after the next start. */
static void kill_node(struct world *world, struct node *node) {
    if (node->machine == NULL) return;
    if (node->proposal.count > 0 && chance(world, 2)) commit(world, node, &node->proposal);
    trace(world, node, "is killed", BYTES(""));
    for (enum line line = 0; line < LINES; line++) {
        if (node->running.values[line] == 0 || node->with_line[line].values[line] != 0) continue;
        node->with_line[line] = node->previous;
        node->with_line[line].values[line] = -1; /* It has had one, which it has not recorded. */
    }
    log_arguments_clear(&node->proposal);
    startup_destroy(node->machine);
    config_clear(&node->config);
    node->machine = NULL;
    node->serves = node->is_writing = node->is_submitting = false;
    node->proposed = 0;
    node->reply.size = 0;
}

/* A start is complete when its record has no unsettled item. */
static bool is_complete_record(struct bytes text) {
    struct config_record record = {0};
    bool is_complete = config_record_decode(text, &record);
    for (uint32_t i = 0; i < config_record_count(&record); i++)
        is_complete &= !config_record_at(&record, i)->is_unsettled;
    config_record_clear(&record);
    return is_complete;
}

static void finish_start(struct world *world, struct node *node) {
    struct buffer text = {0};
    startup_encode_record(node->machine, &text);
    node->has_finished = is_complete_record(buffer_bytes(&text));
    buffer_clear(&text);
    if (!node->has_finished) return;
    node->finished_at = node->followed = node->applied;
    if (node->recorded.values[LINE_SETTING] >= 0) check_edits_apply(world, node);
}

static void complete_start(struct node *node) {
    if (node->is_recorded || !node->has_finished) return;
    note_lines(node, &node->running, node->finished_at);
    node->knows_state = true;
    node->is_recorded = true;
    node->recorded = node->running;
    node->lost_write = false;
    for (enum line line = 0; line < LINES; line++) {
        node->replaced[line] = 0;
        node->has_edited[line] = false;
        node->may_lack[line] = node->running.values[line] == 0;
    }
}

static void advance_io(struct world *world, struct node *node, bool lags) {
    if (!node->serves && node->applied >= node->barrier && (!lags || chance(world, 3))) {
        node->serves = true;
        node->barrier = world->entry_count;
    }
    if (node->is_writing && (!lags || chance(world, 2))) {
        write_record(node);
        complete_start(node);
    }
    if (node->proposal.count > 0 && (!lags || chance(world, 2))) {
        commit(world, node, &node->proposal);
        node->proposed = world->entry_count;
    }
    while (node->applied < world->entry_count && (!lags || !chance(world, 3))) {
        struct buffer reply = {0};
        apply(node->storages, &world->entries[node->applied++], &reply);
        cr_assert(
            bytes_equal(buffer_bytes(&reply), buffer_bytes(&world->replies[node->applied - 1])));
        if (node->applied == node->proposed) {
            buffer_append_bytes(&node->reply, buffer_bytes(&reply));
            node->is_submitting = false;
        }
        buffer_clear(&reply);
    }
}

static void step_node(struct world *world, struct node *node, bool lags) {
    if (node->machine == NULL) return;
    advance_io(world, node, lags);
    if (startup_is_idle(node->machine, node->storages, world->now_us)) return;
    struct startup_facts facts = facts_of(world, node);
    struct startup_actions actions = {0};
    startup_step(node->machine, &facts, &actions);
    node->reply.size = 0;
    cr_assert_not(actions.exits, "seed %lu: %s", world->seed, actions.log.data + 1);
    for (size_t at = 0; at < actions.log.size; at += strlen(actions.log.data + at) + 1)
        trace(world, node, "logs", bytes_of_text(actions.log.data + at + 1));
    seen.skipped +=
        actions.log.size > 0 && memmem(actions.log.data, actions.log.size, "skipped", 7) != NULL;
    buffer_append_bytes(&node->log, buffer_bytes(&actions.log));
    node->is_writing |= actions.writes_record;
    if (node->is_recorded && node->serves) node->followed = node->applied;
    if (actions.writes_record && !node->has_finished) finish_start(world, node);
    if (actions.proposal.count > 0) {
        cr_assert_not(node->is_submitting);
        node->proposal = actions.proposal;
        node->proposed_us = world->now_us;
        node->is_submitting = true;
        actions.proposal = (struct log_arguments){0};
    }
    startup_actions_clear(&actions);
    for (enum line line = 0; line < LINES; line++)
        if (node->running.values[line] == 0 && (is_changed(node, line) || node->has_edited[line]))
            world->is_blocked[line] = false;
}

static void run_world(struct world *world, int rounds, bool lags) {
    for (int round = 0; round < rounds; round++) {
        world->now_us += 30L * 1000;
        for (int i = 0; i < NODES; i++)
            if (!lags || !chance(world, 3)) step_node(world, &world->nodes[i], lags);
    }
}

/* --- the operator ----------------------------------------------------------------------------- */

static void run_command(struct world *world, enum line line, const char *head, int password) {
    struct buffer text = {0};
    struct log_arguments entry = {0};
    buffer_append_format(&text, "%s%s", head, password != 0 ? " #" : "");
    if (password != 0) print_password(password, &text);
    log_arguments_add_words(&entry, buffer_bytes(&text));
    struct rights_in_force before = in_force(world->truth);
    commit(world, NULL, &entry);
    world->is_blocked[line] |= storages_level(world->truth) == LEVEL_NEWEST &&
                               world->has_tracking && before.values[line] != 1;
    buffer_clear(&text);
}

static void set_by_command(struct world *world, enum line line, int value, bool may_write) {
    char text[64];
    (void)sprintf(text, "raft set maxmemory-samples %d", DEFAULT_SAMPLES + value);
    if (line == LINE_SETTING)
        run_command(world, line, text, 0);
    else if (line == LINE_DEFAULT)
        run_command(world, line,
                    value == 0 ? "raft password default allchannels resetpass nopass"
                               : "raft password default allchannels resetpass",
                    value);
    else if (value == 0)
        run_command(world, line, "acl deluser a", 0);
    else
        run_command(world, line,
                    may_write ? "raft user a resetchannels reset on allkeys +get +set"
                              : "raft user a resetchannels reset on allkeys +get",
                    value);
}

static void restart(struct world *world, struct node *node) {
    kill_node(world, node);
    start(world, node, false);
}

static void add_member(struct world *world, int index) {
    struct member member = {.id = (uint32_t)index + 1, .port = 7001 + (uint32_t)index, .host = "n"};
    member.uuid[0] = (char)member.id;
    cr_assert(members_put(&world->members, &member));
    world->nodes[index].is_member = true;
    world->nodes[index].joined_us = world->now_us;
}

static void remove_member(struct world *world, int index) {
    struct node *node = &world->nodes[index];
    kill_node(world, node);
    trace(world, node, "is removed", BYTES(""));
    node->is_member = false;
    members_drop(&world->members, (uint32_t)index + 1);
    for (enum line line = 0; line < LINES; line++)
        world->is_blocked[line] |= !node->may_lack[line];
}

static void raise_level_if_possible(struct world *world) {
    for (int i = 0; i < NODES; i++)
        if (is_data_member(world, i) && world->nodes[i].is_old) return;
    if (storages_level(world->truth) < LEVEL_NEWEST)
        commit(world, NULL, &(struct log_arguments){0});
}

static void edit_files(struct world *world, struct node *one) {
    enum line line = (enum line)random_below(&world->random, LINES);
    int value = chance(world, 3) ? 0 : (int)random_below(&world->random, VALUES);
    bool names_default = chance(world, 3), has_empty = chance(world, 4),
         may_write = chance(world, 2);
    bool is_everywhere = chance(world, 2);
    for (struct node *node = world->nodes; node < world->nodes + NODES; node++) {
        if (node != one && !is_everywhere) continue;
        node->files.values[line] = value;
        if (line == LINE_USER) node->files.may_write = may_write && value != 0;
        if (line != LINE_DEFAULT) continue;
        node->files.has_empty = has_empty && value == 0;
        node->files.names_default = names_default && (value != 0 || has_empty);
    }
    if (chance(world, 3)) set_by_command(world, line, value, may_write);
}

/* The operator tries a value, and takes it back. */
static void try_value(struct world *world, enum line line) {
    struct rights_in_force before = in_force(world->truth);
    set_by_command(world, line, (int)random_below(&world->random, VALUES), chance(world, 2));
    for (int value = 0; value < VALUES; value++)
        if (before.values[line] == 1u << value)
            set_by_command(world, line, value, before.may_write);
}

static void overflow_history(struct world *world) {
    if (storages_level(world->truth) < LEVEL_NEWEST) return;
    struct log_arguments entry = {0};
    log_arguments_add(&entry, BYTES("fill"));
    commit(world, NULL, &entry);
    world->filled_at = world->entry_count;
}

static void act_at_random(struct world *world) {
    int index = world->is_single ? 0 : (int)random_below(&world->random, NODES), data_members = 0;
    struct node *node = &world->nodes[index];
    for (int i = 0; i < NODES; i++)
        data_members += is_data_member(world, i);
    uint64_t choice = random_below(&world->random, 22);
    if (choice == 21 && chance(world, 4)) {
        overflow_history(world);
    } else if (choice >= 20) {
        try_value(world, (enum line)random_below(&world->random, LINES));
    } else if (choice < 4) {
        edit_files(world, node);
    } else if (choice < 6) {
        set_by_command(world, (enum line)random_below(&world->random, LINES),
                       (int)random_below(&world->random, VALUES), chance(world, 2));
    } else if (!is_data_member(world, index)) {
        if (index == WITNESS || node->has_started || !chance(world, 3)) return;
        add_member(world, index);
        start(world, node, false);
    } else if (choice == 6 && data_members > 2 && chance(world, 2)) {
        remove_member(world, index);
    } else if (choice < 10) {
        kill_node(world, node);
    } else {
        restart(world, node);
    }
    raise_level_if_possible(world);
}

static void rolling_restart(struct world *world) {
    for (int i = 0; i < NODES; i++) {
        if (!is_data_member(world, i)) continue;
        restart(world, &world->nodes[i]);
        raise_level_if_possible(world);
        run_world(world, 12, false);
    }
    run_world(world, 25, false);
}

static bool has_logged(const struct world *world, const char *text) {
    for (int i = 0; i < NODES; i++) {
        const struct buffer *log = &world->nodes[i].log;
        if (is_data_member(world, i) && log->size > 0 &&
            memmem(log->data, log->size, text, strlen(text)) != NULL)
            return true;
    }
    return false;
}

/* The manual's procedure: edit all files, restart the nodes one by one, and run the commands that
 * they name. Returns how many that were. */
static int follow_procedure(struct world *world, struct files files) {
    static const char *const named[LINES][2] = {{"run CONFIG SET requirepass", "run ACL SETUSER d"},
                                                {"run ACL SETUSER a", "run ACL DELUSER a"},
                                                {"run CONFIG SET maxmemory-samples", "?"}};
    int commands = 0;
    for (int i = 0; i < NODES; i++)
        world->nodes[i].files = files;
    rolling_restart(world);
    for (enum line line = 0; line < LINES; line++) {
        if (has_line_in_force(in_force(world->truth), &files, line)) continue;
        cr_assert(has_logged(world, named[line][0]) || has_logged(world, named[line][1]),
                  "seed %lu: line %d has no effect, and no node names a command", world->seed,
                  line);
        set_by_command(world, line, files.values[line], files.may_write);
        commands++;
    }
    return commands;
}

/* --- a run ------------------------------------------------------------------------------------ */

static struct storages *create_storages(uint32_t level) {
    struct storages *storages = storages_create(level);
    storages_raise_level(storages, level);
    return storages;
}

/* No client's command runs before the cluster has the files' users and settings. */
static void bootstrap(struct world *world, uint32_t level) {
    const struct bytes get[] = {BYTES("get"), BYTES("key")};
    const struct files files = {.values = {1, 1, 1}};
    const int count = world->is_single ? 1 : WITNESS;
    world->truth = create_storages(level);
    world->states[0] = in_force(world->truth);
    world->has_tracking = level == LEVEL_NEWEST;
    for (int i = 0; i < NODES; i++) {
        struct node *node = &world->nodes[i];
        *node = (struct node){.files = files,
                              .recorded.values[LINE_SETTING] = -1,
                              .is_old = level < LEVEL_NEWEST && i < WITNESS,
                              .storages = create_storages(level)};
        if (i < count || (i == WITNESS && !world->is_single)) add_member(world, i);
    }
    for (int i = 0; i < count; i++)
        start(world, &world->nodes[i], true);
    for (int round = 0; round < 60; round++) {
        run_world(world, 1, round < 40);
        for (struct node *node = world->nodes; node < world->nodes + count; node++) {
            struct startup_facts facts = facts_of(world, node);
            struct rights_in_force rights = in_force(node->storages);
            bool runs = startup_admit(node->machine, &facts, command_lookup(registry, get, 2),
                                      true) == STARTUP_RUNS;
            cr_assert(runs ? rights.values[LINE_DEFAULT] == 2 && rights.values[LINE_SETTING] == 2
                           : round < 59,
                      "seed %lu", world->seed);
        }
    }
}

static void destroy_world(struct world *world) {
    for (struct node *node = world->nodes; node < world->nodes + NODES; node++) {
        log_arguments_clear(&node->proposal);
        kill_node(world, node);
        storages_destroy(node->storages);
        buffer_clear(&node->record);
        buffer_clear(&node->reply);
        buffer_clear(&node->log);
    }
    for (uint32_t i = 0; i < world->entry_count; i++) {
        log_arguments_clear(&world->entries[i]);
        buffer_clear(&world->replies[i]);
    }
    storages_destroy(world->truth);
    memory_release(world);
}

static void check_no_edit_is_left(const struct world *world, const struct node *node) {
    const struct startup_status *status = startup_status(node->machine);
    cr_assert(status->removal[0] == '\0' && status->pending_edits == 0 &&
                  status->skipped_edits == 0,
              "seed %lu: an edit is still reported", world->seed);
}

static struct world *create_world(uint64_t seed) {
    struct world *world = memory_allocate_zeroed(sizeof(*world));
    world->seed = seed;
    world->now_us = 1;
    random_init(&world->random, seed);
    return world;
}

static void run_seed(uint64_t seed, bool is_single) {
    struct world *world = create_world(seed);
    world->is_single = is_single;
    bootstrap(world, chance(world, 3) ? LEVEL_FLOOR : LEVEL_NEWEST);
    for (int action = 0; action < 80; action++) {
        act_at_random(world);
        run_world(world, (int)random_below(&world->random, 16), true);
    }
    rolling_restart(world);
    (void)follow_procedure(world,
                           (struct files){.values = {FRESH, FRESH, FRESH}, .may_write = true});
    rolling_restart(world);
    for (int i = 0; i < NODES; i++)
        if (is_data_member(world, i)) check_no_edit_is_left(world, &world->nodes[i]);
    cr_assert_eq(follow_procedure(world, (struct files){0}), 0, "seed %lu: no removal", seed);
    cr_assert_eq(follow_procedure(world, (struct files){.values = {FRESH, FRESH, FRESH}}), 0,
                 "seed %lu: the lines do not return", seed);
    destroy_world(world);
}

/* STARTUP_SEED chooses the first seed, and STARTUP_TRACE=yes prints all events. */
static void run_seeds(uint64_t count, bool is_single) {
    const char *given = getenv("STARTUP_SEED"); /* NOLINT(concurrency-mt-unsafe) */
    uint64_t first = given == NULL ? 1 : strtoull(given, NULL, 10);
    is_traced = getenv("STARTUP_TRACE") != NULL; /* NOLINT(concurrency-mt-unsafe) */
    registry = command_registry_create();
    registry_fill(registry);
    for (uint64_t seed = first; seed < first + count; seed++)
        run_seed(seed, is_single);
    command_registry_destroy(registry);
    cr_expect(seen.applied > count && seen.completed > 3 * count && seen.skipped > 0 &&
                  seen.due > count && (is_single || seen.excepted > 0),
              "%u applied, %u completed, %u skipped, %u due, %u of them by the exception",
              seen.applied, seen.completed, seen.skipped, seen.due, seen.excepted);
}

Test(startup, applies_exactly_what_the_operator_has_edited) {
    run_seeds(30, false);
}

Test(startup, applies_every_edit_of_a_single_node) {
    run_seeds(20, true);
}

/* pytest marks: long, no_sanitizers */
Test(startup, applies_exactly_that_with_many_seeds) {
    run_seeds(800, false);
}

/* pytest marks: long, no_sanitizers */
Test(startup, applies_every_edit_of_a_single_node_with_many_seeds) {
    run_seeds(500, true);
}

/* The settings of a new cluster whose level stays at the floor for so many rounds. */
static struct storages_settings bootstrap_through_floor(int rounds) {
    struct world *world = create_world(1);
    world->truth = create_storages(LEVEL_FLOOR);
    world->level_may_rise = true;
    for (int i = 0; i < NODES; i++) {
        world->nodes[i] = (struct node){.files.min_replicas = 1,
                                        .recorded.values[LINE_SETTING] = -1,
                                        .storages = create_storages(LEVEL_FLOOR)};
        if (i < WITNESS) add_member(world, i);
    }
    for (int i = 0; i < WITNESS; i++)
        start(world, &world->nodes[i], true);
    run_world(world, rounds, false);
    raise_level_if_possible(world);
    world->level_may_rise = false;
    run_world(world, 200, false);
    struct storages_settings settings = *storages_settings(world->truth);
    destroy_world(world);
    return settings;
}

/* The level rises before the first settings, after them, or after the nodes have begun to serve. */
Test(startup, a_new_cluster_gets_its_defaults_although_it_begins_at_the_floor) {
    static const int rounds[] = {10, 50, 300};
    registry = command_registry_create();
    registry_fill(registry);
    const struct storages_settings wanted = bootstrap_through_floor(0);
    cr_expect_eq(wanted.redis_compatibility, COMPATIBILITY_REDIS_8);
    cr_expect_eq(wanted.enabled_modules, MODULES_ALL);
    cr_expect_eq(wanted.min_replicas_to_write, 1);
    for (size_t i = 0; i < COUNT_OF(rounds); i++) {
        const struct storages_settings settings = bootstrap_through_floor(rounds[i]);
        for (uint32_t row = 0; settings_name(row) != NULL; row++)
            cr_expect_eq(settings_value(&settings, row), settings_value(&wanted, row),
                         "%s after %d rounds", settings_name(row), rounds[i]);
    }
    command_registry_destroy(registry);
}
