/* granting.c: users with keys of their own. Operators, on any node, grant a user his keys and take
 * them again; he works on all nodes meanwhile. What he is refused has not been done. What he sends
 * after the OK of a loss is refused, and nothing that he sends after that of a grant.
 *
 * With several shards, changes go to any of them, and the keys are in slots that move. */
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "src/replica/agent/agent.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/user_commands.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/world.h"

enum { USERS_AT_ONCE = 3, CHANGES_PER_USER = 40, NOBODY = UINT32_MAX };

/* The moments are the history's (clients_moment()). */
struct change {
    uint64_t invoked, returned; /* returned: UINT64_MAX as long as nobody knows */
    bool grants;
};

/* User uN, who raises ownN and waits for what is pushed to dueN. */
struct right {
    struct change changes[CHANGES_PER_USER];
    uint32_t change_count;
    bool is_asked;  /* a change is on its way */
    bool is_closed; /* there is none behind the last one: it has no answer, or deletes the user */
    uint64_t raised, unknown;
};

enum asked {
    ASKED_CHANGE,
    ASKED_PUSH,
    ASKED_LOGIN,
    ASKED_READ,
    ASKED_RAISE,
    ASKED_MULTI,
    ASKED_QUEUED,
    ASKED_EXEC, /* of two that raise */
    ASKED_TAKE,
};

struct due {
    enum asked asked;
    uint32_t right, client;
    uint64_t invoked;
};

struct granting {
    struct right *rights;
    struct due *dues; /* by number */
    uint64_t due_count, due_capacity;
    uint32_t right_count, right_capacity;
    uint32_t current[USERS_AT_ONCE];
    struct {
        uint32_t right; /* NOBODY: not logged in */
        bool is_asked;  /* to log in */
    } at[CLIENTS_MAX];
};

/* --- logging in: AUTH, without a password -------------------------------------------------------
 */

static void run_auth(struct command_call *call) {
    struct session *session = call->session;
    const struct connection *connection = session->owner;
    const struct account *account = storages_find_user(call->storages, call->args[1]);
    if (account == NULL) {
        reply_error(call->reply, "WRONGPASS");
        return;
    }
    replica_session_log_in(connection->world->nodes[connection->node].replica, session,
                           account->number);
    if (session->agent != NULL) agent_note_login(session, call->command, call->args[1], BYTES(""));
    reply_ok(call->reply);
}

/* The numbers are those of the server, which is not here. */
#define AUTH_FIELDS                                                                                \
    .id = 828, .name = "auth", .run = run_auth, .arity = -2, .place = COMMAND_SESSION,             \
    .flags = COMMAND_NO_AUTH | COMMAND_LOGS_IN
#define DELUSER_FIELDS                                                                             \
    .id = 829, .name = "deluser", .run = users_run_delete, .arity = -3, .place = COMMAND_LOG,      \
    .effect = EFFECT_NONE, .level = LEVEL_OF_USERS
static const struct command commands[] = {{AUTH_FIELDS}, {DELUSER_FIELDS}};
static const struct command shard_commands[] = {
    {AUTH_FIELDS},
    {DELUSER_FIELDS, .changes_catalog = command_always_changes_catalog, .waits = true},
};

/* --- life ---------------------------------------------------------------------------------------
 */

/* Decided beside the world's own chance: other seeds keep their story. */
static bool is_on(const struct world *world) {
    if (world->coordinator != NULL) return catalogs_are_busy(world->coordinator);
    return random_mix(world->options->seed ^ 0x5573) % 3 == 0;
}

/* The end of the names of a user's keys. */
static const char *tag_of(const struct world *world, uint32_t right) {
    static const char *const tags[] = {JOBS_HASH_TAG, SLOT_0_HASH_TAG, JOBS_HASH_TAG, ""};
    return world->coordinator == NULL ? "" : tags[right % COUNT_OF(tags)];
}

void granting_create(struct world *world) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    static const struct command_family for_shards = {shard_commands, COUNT_OF(shard_commands)};
    struct granting *granting = world->granting = memory_allocate_zeroed(sizeof(*granting));
    for (uint32_t i = 0; i < USERS_AT_ONCE; i++)
        granting->current[i] = NOBODY;
    for (uint32_t i = 0; i < CLIENTS_MAX; i++)
        granting->at[i].right = NOBODY;
    if (!is_on(world)) return;
    command_registry_add(world->registry, world->coordinator == NULL ? &family : &for_shards);
}

void granting_destroy(struct world *world) {
    memory_release(world->granting->rights);
    memory_release(world->granting->dues);
    memory_release(world->granting);
}

bool granting_has_guests(const struct world *world) {
    return is_on(world);
}

bool granting_is_wanted(struct world *world) {
    if (world->coordinator != NULL) return catalogs_take_changes(world) && world_chance(world, 200);
    return is_on(world) && world_chance(world, 100);
}

static uint64_t note(struct world *world, enum asked asked, uint32_t right, uint32_t client) {
    struct granting *granting = world->granting;
    if (granting->due_count == granting->due_capacity) {
        granting->due_capacity = granting->due_capacity * 2 + 256;
        granting->dues =
            memory_resize(granting->dues, granting->due_capacity * sizeof(*granting->dues));
    }
    granting->dues[granting->due_count] = (struct due){asked, right, client, clients_moment(world)};
    world->result->figures.operations++;
    return granting->due_count++;
}

/* --- the operators ------------------------------------------------------------------------------
 */

static uint32_t make_right(struct granting *granting) {
    if (granting->right_count == granting->right_capacity) {
        granting->right_capacity = granting->right_capacity * 2 + 16;
        granting->rights =
            memory_resize(granting->rights, granting->right_capacity * sizeof(struct right));
    }
    granting->rights[granting->right_count] = (struct right){0};
    return granting->right_count++;
}

/* In several ways, each of which takes all that the user does. But MULTI he may always say: what
 * stands behind one that was refused would be done by itself. */
static void write_change(struct world *world, uint32_t number, bool grants, struct buffer *out) {
    static const char *const losses[] = {"resetkeys", "-@all +@transaction",
                                         "-@string -@list -@scripting", "resetkeys ~other"};
    char words[128];
    if (grants)
        snprintf(words, sizeof(words),
                 "RAFT USER u%u resetchannels on resetkeys ~own%u%s ~due%u%s +@all", number, number,
                 tag_of(world, number), number, tag_of(world, number));
    else
        snprintf(words, sizeof(words), "RAFT USER u%u resetchannels %s", number,
                 losses[world_below(world, COUNT_OF(losses))]);
    dialogue_write(out, words);
}

static uint64_t change(struct world *world, uint32_t client, uint32_t number, struct buffer *out) {
    struct right *right = &world->granting->rights[number];
    uint32_t count = right->change_count;
    bool grants = count == 0 || !right->changes[count - 1].grants;
    bool deletes = count > 0 && (count == CHANGES_PER_USER - 1 || world_chance(world, 50));
    if (deletes) {
        char words[32];
        snprintf(words, sizeof(words), "DELUSER x u%u", number);
        dialogue_write(out, words);
        right->is_closed = true;
    } else {
        write_change(world, number, grants, out);
    }
    uint64_t due = note(world, ASKED_CHANGE, number, client);
    right->changes[right->change_count++] =
        (struct change){world->granting->dues[due].invoked, UINT64_MAX, grants && !deletes};
    right->is_asked = true;
    return due;
}

uint64_t granting_ask(struct world *world, uint32_t client, struct buffer *out) {
    struct granting *granting = world->granting;
    uint32_t *current = &granting->current[world_below(world, USERS_AT_ONCE)];
    if (*current == NOBODY || (granting->rights[*current].is_closed && world_chance(world, 300)))
        *current = make_right(granting);
    const struct right *right = &granting->rights[*current];
    if (!right->is_asked && !right->is_closed && world_chance(world, 600))
        return change(world, client, *current, out);
    uint64_t due = note(world, ASKED_PUSH, *current, client);
    char words[64];
    snprintf(words, sizeof(words), "RPUSH due%u%s %llu", *current, tag_of(world, *current),
             (unsigned long long)granting->dues[due].invoked);
    dialogue_write(out, words);
    return due;
}

/* --- the users ----------------------------------------------------------------------------------
 */

static uint64_t log_in(struct world *world, uint32_t client, struct buffer *out) {
    struct granting *granting = world->granting;
    uint32_t number = granting->current[world_below(world, USERS_AT_ONCE)];
    /* Before the first OK nobody knows whether there is such a user. */
    if (number == NOBODY || granting->rights[number].change_count == 0 ||
        granting->rights[number].changes[0].returned == UINT64_MAX)
        return GRANTING_NONE;
    char words[32];
    snprintf(words, sizeof(words), "AUTH u%u", number);
    dialogue_write(out, words);
    granting->at[client].is_asked = true;
    return note(world, ASKED_LOGIN, number, client);
}

static uint64_t raise_twice(struct world *world, uint32_t client, uint32_t number,
                            struct buffer *out) {
    char words[32];
    snprintf(words, sizeof(words), "INCR own%u%s", number, tag_of(world, number));
    uint64_t due = note(world, ASKED_MULTI, number, client);
    dialogue_write(out, "MULTI");
    for (int i = 0; i < 2; i++) {
        dialogue_write(out, words);
        (void)note(world, ASKED_QUEUED, number, client);
    }
    dialogue_write(out, "EXEC");
    (void)note(world, ASKED_EXEC, number, client);
    return due;
}

uint64_t granting_work(struct world *world, uint32_t client, struct buffer *out) {
    static const struct {
        enum asked asked;
        const char *words;
    } ways[] = {
        {ASKED_RAISE, "INCR own%u%s"},
        {ASKED_RAISE, "EVAL return(redis.call('incr','own%u%s')) 0"},
        {ASKED_READ, "GET own%u%s"},
        {ASKED_TAKE, "BLPOP due%u%s %s"},
    };
    struct granting *granting = world->granting;
    uint32_t number = granting->at[client].right;
    if (granting->at[client].is_asked) return GRANTING_NONE;
    if (number == NOBODY || (granting->rights[number].is_closed && world_chance(world, 200)))
        return log_in(world, client, out);
    uint64_t way = world_below(world, COUNT_OF(ways) + 1);
    if (way == COUNT_OF(ways)) return raise_twice(world, client, number, out);
    char words[64];
    snprintf(words, sizeof(words), ways[way].words, number, tag_of(world, number),
             world->coordinator == NULL ? "0.2" : "0.02");
    dialogue_write(out, words);
    return note(world, ways[way].asked, number, client);
}

bool granting_is_last(const struct world *world, uint64_t number) {
    return number + 1 == world->granting->due_count;
}

/* --- answers ------------------------------------------------------------------------------------
 */

/* Whether the user may, or may not, at some moment between the two. */
static bool was_so(const struct right *right, bool grants, uint64_t from, uint64_t to) {
    for (uint32_t i = 0; i < right->change_count; i++) {
        const struct change *change = &right->changes[i];
        uint64_t end = i + 1 < right->change_count ? change[1].returned : UINT64_MAX;
        if (change->grants == grants && change->invoked < to && end > from) return true;
    }
    return false;
}

static bool is_refused(const struct reply_value *value) {
    return dialogue_is_error(value, "NOPERM") ||
           dialogue_is_error(value, "ERR ACL failure in script") ||
           dialogue_is_error(value, "ERR The user executing the script");
}

/* A shard that has just joined, or has been forgotten, may lack a grant. It has no slots then. */
static bool may_lack_grant(const struct world *world, const struct right *right, uint64_t from) {
    uint32_t last = 0;
    while (last + 1 < right->change_count && right->changes[last + 1].returned < from)
        last++;
    return world->coordinator != NULL &&
           !catalogs_have_awaited(world, right->changes[last].invoked);
}

/* It took place between `from` and now. */
static bool judge(struct world *world, const struct due *due, uint64_t from, bool is_allowed) {
    const struct right *right = &world->granting->rights[due->right];
    uint64_t *figure =
        is_allowed ? &world->result->figures.rights_used : &world->result->figures.rights_missed;
    ++*figure;
    if (was_so(right, is_allowed, from, clients_moment(world))) return true;
    if (!is_allowed && may_lack_grant(world, right, from)) return true;
    world_violation(world, "c%u is %s u%u's keys, which %s", due->client,
                    is_allowed ? "given" : "refused", due->right,
                    is_allowed ? "he had lost before he asked" : "he had got before he asked");
    return true;
}

static bool take_change(struct world *world, const struct due *due,
                        const struct reply_value *value) {
    struct right *right = &world->granting->rights[due->right];
    right->is_asked = false;
    /* Before the level is reached there are no users. */
    if (dialogue_certainly_not(value) || dialogue_is_error(value, "ERR 'raft") ||
        dialogue_is_error(value, "ERR 'deluser")) {
        right->change_count--;
        right->is_closed = false;
        return true;
    }
    if (world->coordinator != NULL && catalogs_leave_in_doubt(world, value)) {
        right->is_closed = true;
        return true;
    }
    right->changes[right->change_count - 1].returned = clients_moment(world);
    world->result->figures.rights_changed++;
    return dialogue_is_status(value, "OK") || (value->type == REPLY_INTEGER && value->integer == 1);
}

static bool take_login(struct world *world, const struct due *due,
                       const struct reply_value *value) {
    struct granting *granting = world->granting;
    granting->at[due->client].is_asked = false;
    if (!dialogue_is_status(value, "OK")) return dialogue_is_error(value, "WRONGPASS");
    granting->at[due->client].right = due->right;
    return true;
}

/* Both are done by one right. */
static bool take_exec(struct world *world, const struct due *due, const struct reply_value *value) {
    if (value->type != REPLY_ARRAY || value->count != 2) return false;
    bool is_allowed = value->elements[0].type == REPLY_INTEGER;
    if (is_allowed != (value->elements[1].type == REPLY_INTEGER)) return false;
    if (is_allowed) world->granting->rights[due->right].raised += 2;
    return (is_allowed || is_refused(&value->elements[0])) &&
           judge(world, due, due->invoked, is_allowed);
}

/* What is taken was pushed before: the element tells when. */
static bool take_taken(struct world *world, const struct due *due,
                       const struct reply_value *value) {
    if (dialogue_is_null(value) || dialogue_is_error(value, "UNBLOCKED")) return true;
    if (value->type != REPLY_ARRAY || value->count != 2) return false;
    uint64_t pushed = strtoull(value->elements[1].text.data, NULL, 10);
    return judge(world, due, pushed > due->invoked ? pushed : due->invoked, true);
}

bool granting_take(struct world *world, uint64_t number, const struct reply_value *value) {
    const struct due due = world->granting->dues[number];
    if (due.asked == ASKED_CHANGE) return take_change(world, &due, value);
    if (dialogue_certainly_not(value)) {
        if (due.asked == ASKED_LOGIN) world->granting->at[due.client].is_asked = false;
        return true;
    }
    if (due.asked == ASKED_LOGIN) return take_login(world, &due, value);
    if (is_refused(value)) return due.asked != ASKED_PUSH && judge(world, &due, due.invoked, false);
    switch (due.asked) {
    case ASKED_MULTI:
        return dialogue_is_status(value, "OK");
    case ASKED_QUEUED:
        return dialogue_is_status(value, "QUEUED");
    case ASKED_EXEC:
        return take_exec(world, &due, value);
    case ASKED_TAKE:
        return take_taken(world, &due, value);
    case ASKED_READ:
        return (value->type == REPLY_BULK || dialogue_is_null(value)) &&
               judge(world, &due, due.invoked, true);
    case ASKED_RAISE:
        world->granting->rights[due.right].raised++;
        return value->type == REPLY_INTEGER && judge(world, &due, due.invoked, true);
    default:
        return value->type == REPLY_INTEGER;
    }
}

void granting_lost(struct world *world, uint64_t number) {
    const struct due *due = &world->granting->dues[number];
    struct right *right = &world->granting->rights[due->right];
    if (due->asked == ASKED_CHANGE) right->is_closed = true;
    if (due->asked == ASKED_RAISE) right->unknown++;
    if (due->asked == ASKED_EXEC) right->unknown += 2;
}

void granting_client_lost(struct world *world, uint32_t client) {
    world->granting->at[client].right = NOBODY;
    world->granting->at[client].is_asked = false;
}

void granting_judge(struct world *world) {
    const struct granting *granting = world->granting;
    for (uint32_t i = 0; i < granting->right_count && !world->result->violated; i++) {
        const struct right *right = &granting->rights[i];
        struct buffer text = {0};
        char words[32];
        snprintf(words, sizeof(words), "get own%u%s", i, tag_of(world, i));
        struct reply_value *value = world_look(world, words, &text);
        uint64_t found = dialogue_is_null(value) ? 0 : strtoull(value->text.data, NULL, 10);
        if (found < right->raised || found > right->raised + right->unknown)
            world_violation(world, "own%u is %llu: it was raised %llu times, and perhaps %llu more",
                            i, (unsigned long long)found, (unsigned long long)right->raised,
                            (unsigned long long)right->unknown);
        reply_value_destroy(value);
        buffer_clear(&text);
    }
}
