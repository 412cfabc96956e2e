/* tracking.c: see tracking.h. What changes comes by the outbox, in the order of the log, with what
 * a group has read in between: so a key counts as shown before or after its change, as it was. */
#include "src/replica/session/tracking.h"

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/output.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"

enum {
    FORGOTTEN_BY_TURN = 1000, /* of keys beyond the limit */
    FREED_BY_TURN = 4096,
    INTERVALS_BY_ELECTION = 4,
    INDEXED_BY_TURN = 16384,  /* keys */
    MOVED_KEYS_MAX = 1 << 16, /* that one step invalidates by name */
};

/* --- permissions ------------------------------------------------------------------------------
 *
 * The tracking client's user decides which names it gets, also under REDIRECT: the target often
 * belongs to a user that may only subscribe. */

/* The rules that limit the client's keys, or NULL if it may read all. A user that is deleted or not
 * known yet may read none. */
static const struct user *key_rules(struct replica *replica, const struct session *session) {
    static const struct user without_selectors;
    if (session->awaits_user) return &without_selectors;
    if (!users_may_bind(storages_users(replica->storages), session->user) ||
        session->user == USER_OPERATOR)
        return NULL;
    const struct user *user =
        storages_user(replica->storages, replica->config.registry, session->user);
    if (user == NULL) return &without_selectors;
    const struct selector *own = &user->selectors[0];
    return own->all_keys && !own->databases.is_restricted ? NULL : user;
}

static uint64_t key_rules_hash(struct replica *replica, const struct session *session) {
    const struct user *rules = key_rules(replica, session);
    return rules == NULL ? UINT64_MAX : user_keys_hash(rules);
}

void session_review_tracking(struct replica *replica, struct session *session) {
    if ((session->tracking & TRACKING_BROADCAST) == 0) return;
    uint64_t hash = key_rules_hash(replica, session);
    session->may_cache_denied |= hash != session->keys_hash;
    session->keys_hash = hash;
}

/* --- messages -----------------------------------------------------------------------------------
 */

static void tell_broken(struct replica *replica, struct session *session) {
    session->tracking |= TRACKING_BROKEN;
    if (session->protocol == 2) return;
    struct reply reply = {.out = &session->output, .protocol = session->protocol};
    reply_push(&reply, 2);
    reply_bulk_text(&reply, "tracking-redir-broken");
    reply_integer(&reply, (int64_t)session->tracking_target);
    session_mark_dirty(replica, session);
}

/* Nothing may be queued behind a read that may block. */
static bool has_one_read(const struct session *session) {
    return session->queue.count == 1 && session->queue.indexed_reads == 1 &&
           session->queue.waiting == 0;
}

/* `keys`: an array of names, as a reply has it; empty: all keys are meant. A client that speaks
 * RESP2 hears it only in another one's place, and as a subscriber: by now, not by its plans. */
static void invalidate_in_turn(struct replica *replica, struct session *session, struct bytes keys,
                               bool waits_for_read) {
    bool is_redirected = session->tracking_target != 0;
    struct session *target =
        is_redirected ? replica_find_session(replica, session->tracking_target) : session;
    if (target == NULL) {
        tell_broken(replica, session);
        return;
    }
    struct immediate behind = immediate_begin(replica, target, false);
    struct reply reply = behind.reply;
    if (!waits_for_read || !has_one_read(target))
        reply = session_begin_reply(replica, target, target->protocol, false);
    if (target->protocol > 2) {
        reply_push(&reply, 2);
        reply_bulk_text(&reply, "invalidate");
    } else if (is_redirected && session_is_subscriber(replica, target)) {
        reply_array(&reply, 3);
        reply_bulk_text(&reply, "message");
        reply_bulk_text(&reply, "__redis__:invalidate");
    } else {
        if (!is_redirected && session->is_standalone && replica->gateway != NULL)
            session->tracking |= TRACKING_MISSED;
        return;
    }
    if (keys.size == 0)
        reply_null(&reply);
    else
        reply_raw(&reply, keys);
    session_end_reply(replica, target, &reply);
    immediate_end(replica, target, &behind);
    session_mark_dirty(replica, target);
}

static void invalidate(struct replica *replica, struct session *session, struct bytes keys) {
    invalidate_in_turn(replica, session, keys, false);
}

void session_note_protocol(struct replica *replica, const struct session *session) {
    replica->tracking.has_new_protocols |= (session->tracking & TRACKING_MISSED) != 0;
}

/* The gateway may invalidate a key earlier than Redis would: when its slot moves, or before the
 * HELLO in the transaction that changes it has run. */
void session_invalidate_missed(struct replica *replica, struct session *session) {
    if ((session->tracking & TRACKING_MISSED) == 0 || session->protocol == 2) return;
    session->tracking &= (uint8_t)~TRACKING_MISSED;
    invalidate(replica, session, (struct bytes){0});
}

/* An array of one; lent until the next. */
static struct bytes one_key(struct replica *replica, struct bytes key) {
    struct buffer *text = &replica->tracking.text;
    struct reply reply = {.out = text, .protocol = 2};
    text->size = 0;
    buffer_trim(text);
    reply_array(&reply, 1);
    reply_bulk(&reply, key);
    return buffer_bytes(text);
}

static void invalidate_all(struct replica *replica) {
    if (UNLIKELY(replica->gateway != NULL))
        (void)replica->callbacks->gateway->note_change(replica,
                                                       &(struct letter){.kind = LETTER_FLUSHED});
    tracked_keys_drop(&replica->tracking.keys);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->tracking != 0) invalidate(replica, session, (struct bytes){0});
    }
}

void replica_invalidate_standalone(struct replica *replica, bool only_broadcasts) {
    uint8_t flags = only_broadcasts ? TRACKING_BROADCAST : TRACKING_ON;
    uint32_t left = replica->tracking.clients;
    for (uint32_t i = 0; left > 0 && i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (!session->is_standalone || (session->tracking & flags) == 0) continue;
        invalidate(replica, session, (struct bytes){0});
        left--;
    }
    if (left == 0) tracked_keys_drop(&replica->tracking.keys);
}

void replica_lose_tracked(struct replica *replica) {
    if (replica->tracking.clients == 0) return;
    storages_tell_changes(replica->storages, true);
    invalidate_all(replica);
}

/* --- hearing the cluster ------------------------------------------------------------------------
 *
 * What was shown is out of date, or was told to be, as long as reads would still be answered. So
 * the node asks for barriers, and counts intervals rather than time: it may have been held up. */

static uint64_t interval_us(const struct replica *replica) {
    return replica->config.raft.election_us / INTERVALS_BY_ELECTION;
}

void replica_ask_if_current(struct replica *replica) {
    struct tracking *tracking = &replica->tracking;
    uint64_t now_us = replica->now.now_us;
    if (tracking->clients == 0 || now_us - tracking->asked_us < interval_us(replica)) return;
    tracking->asked_us = now_us;
    if (!replica_barrier_is_passed(replica, tracking->barrier)) {
        tracking->unanswered++;
        return;
    }
    tracking->unanswered = 0;
    tracking->barrier = replica_barrier_begin(replica);
}

static bool is_cut_off(const struct replica *replica) {
    const struct tracking *tracking = &replica->tracking;
    if (replica->state != REPLICA_RUNNING) return true;
    return tracking->unanswered >= INTERVALS_BY_ELECTION - 1 &&
           !replica_barrier_is_passed(replica, tracking->barrier);
}

uint64_t replica_tracking_deadline_us(const struct replica *replica) {
    const struct tracking *tracking = &replica->tracking;
    return tracking->clients == 0 ? UINT64_MAX : tracking->asked_us + interval_us(replica);
}

/* --- reads --------------------------------------------------------------------------------------
 */

bool session_tracks(const struct session *session) {
    bool is_chosen = (session->tracking & TRACKING_CHOSEN) != 0;
    if (session->tracking & TRACKING_OPTIN) return is_chosen;
    if (session->tracking & TRACKING_OPTOUT) return !is_chosen;
    return session->tracking != 0;
}

/* The choice lasts until the next command that is no CLIENT …, or until EXEC or DISCARD. */
static bool ends_choice(const struct session *session, const struct command *command) {
    if (command == NULL) return !session->in_multi;
    if (session->in_multi) return command->id == ID_EXEC || command->id == ID_DISCARD;
    return command->id != ID_MULTI && strncmp(command->name, "client", 6) != 0;
}

bool session_choose_tracking(struct session *session, const struct command *command) {
    bool tracks = session_tracks(session);
    if ((session->tracking & TRACKING_CHOSEN) != 0 && ends_choice(session, command))
        session->tracking &= (uint8_t)~TRACKING_CHOSEN;
    return tracks;
}

static bool hears_of(const struct replica *replica, const struct session *session,
                     struct bytes key) {
    const struct broadcasts *broadcasts = &replica->tracking.broadcasts;
    for (uint32_t i = 0; i < broadcasts->count; i++) {
        const struct audience *audience = &broadcasts->audiences[i];
        if (bytes_begin_with(key, buffer_bytes(&audience->prefix)) &&
            audience_has(audience, session->id))
            return true;
    }
    return false;
}

/* Cut off, a node shows what may be out of date (raft-read-mode local): nobody is to keep that. */
void session_note_shown(struct replica *replica, struct session *session, struct bytes key,
                        bool may_be_stale) {
    bool broadcasts = (session->tracking & TRACKING_BROADCAST) != 0;
    if (may_be_stale || is_cut_off(replica)) {
        if (!broadcasts || hears_of(replica, session, key))
            invalidate(replica, session, one_key(replica, key));
    } else if (!broadcasts) {
        tracked_keys_add(&replica->tracking.keys, key, session->id);
    }
}

/* --- changes ------------------------------------------------------------------------------------
 */

#define BY_ANYBODY ((uint64_t)0) /* No client has such an id. */
#define BY_TIME UINT64_MAX

/* `changer`: the client of this node that did it, or one of the above. A read that found the key
 * expired, and so had to wait until the log says so, is answered first, as it is in Redis.
 *
 * A client that has lost access to the key must drop it without learning its name. Any access is
 * enough here, because EXISTS and STRLEN need no more. */
static void tell_clients(struct replica *replica, const struct tracked_key *key, uint64_t changer) {
    struct bytes name = tracked_key_name(key), text = one_key(replica, name);
    for (uint32_t i = 0; i < key->count; i++) {
        struct session *session = replica_find_session(replica, key->clients[i]);
        /* It may have turned tracking off since, or to broadcasts. */
        if (session == NULL || session->tracking == 0 || session->tracking & TRACKING_BROADCAST)
            continue;
        if (session->tracking & TRACKING_NOLOOP && session->id == changer) continue;
        const struct user *rules = key_rules(replica, session);
        bool is_named = rules == NULL || user_may_use_key(rules, 0, name, NULL);
        invalidate_in_turn(replica, session, is_named ? text : (struct bytes){0},
                           changer == BY_TIME);
    }
}

static void invalidate_key(struct replica *replica, struct bytes name, uint64_t changer) {
    struct tracked_key *key = tracked_keys_take(&replica->tracking.keys, name);
    if (key == NULL) return;
    tell_clients(replica, key, changer);
    memory_release(key);
}

static void take_change(struct replica *replica, const struct letter *change, uint64_t changer,
                        bool is_foreign) {
    struct broadcasts *broadcasts = &replica->tracking.broadcasts;
    if (broadcasts->count > 0) broadcasts_note(broadcasts, change, changer, is_foreign);
    invalidate_key(replica, change->channel, changer);
}

void replica_take_foreign_change(struct replica *replica, const struct letter *change,
                                 uint64_t client) {
    take_change(replica, change, client, true);
}

/* Keys that existed have come as changes. The keys that are left were absent when they were read,
 * and this node would not learn that another shard creates them. */
void replica_invalidate_slots(struct replica *replica, struct slot_range range) {
    struct tracking *tracking = &replica->tracking;
    uint32_t count = tracked_keys_count_slots(&tracking->keys, range);
    if (count > MOVED_KEYS_MAX) {
        invalidate_all(replica);
        return;
    }
    for (uint32_t cursor = 0; count > 0; count--) {
        struct tracked_key *key = tracked_keys_take_in_slots(&tracking->keys, range, &cursor);
        tell_clients(replica, key, BY_ANYBODY);
        memory_release(key);
    }
}

static void take_moved_slots(struct replica *replica, struct bytes slots) {
    const struct shard_state *shards = storages_shards(replica->storages);
    struct slot_range range;
    CHECK(slots.size == sizeof(range));
    memcpy(&range, slots.data, sizeof(range));
    if (shards != NULL && !shard_state_owns(shards, range.first))
        replica->tracking.has_lost_slots = true;
    replica_invalidate_slots(replica, range);
}

static uint64_t changer_of(const struct replica *replica, const struct letter *letter) {
    if (letter->origin == 0) return BY_TIME;
    return letter->origin == replica->proposer.origin ? letter->client : BY_ANYBODY;
}

void replica_take_news(struct replica *replica, const struct letter *letter) {
    if (replica->tracking.clients == 0 || replica->state != REPLICA_RUNNING) return;
    bool is_own = UNLIKELY(replica->gateway != NULL) && letter->kind != LETTER_READ &&
                  replica->callbacks->gateway->note_change(replica, letter);
    if (letter->kind == LETTER_FLUSHED) {
        invalidate_all(replica);
    } else if (letter->kind == LETTER_CHANGED) {
        take_change(replica, letter, is_own ? letter->client : changer_of(replica, letter), false);
    } else if (letter->kind == LETTER_SLOTS) {
        take_moved_slots(replica, letter->channel);
    } else {
        struct session *session = replica_find_session(replica, letter->client);
        if (session != NULL && session->tracking != 0)
            session_note_shown(replica, session, letter->channel, false);
    }
}

/* --- at the turn's end --------------------------------------------------------------------------
 */

static bool is_denied(const struct changed_key *key, const struct user *rules) {
    return rules != NULL &&
           !user_may_use_key(rules, KEY_READ, changed_key_name(key), &key->databases);
}

/* The client may have cached a key under its earlier permissions, and would never hear of it again.
 * It drops its cache when such a key first changes. */
static void invalidate_denied(struct replica *replica, struct session *session,
                              const struct user *rules, struct changed_key *const *keys,
                              uint32_t count) {
    for (uint32_t i = 0; i < count && session->may_cache_denied; i++) {
        if (!is_denied(keys[i], rules)) continue;
        invalidate(replica, session, (struct bytes){0});
        session->may_cache_denied = session->awaits_user; /* Any key may turn out to be allowed. */
        return;
    }
}

/* A cluster client gets the changes of another shard on its connection to that shard. */
static bool concerns(const struct changed_key *key, const struct session *session,
                     const struct user *rules) {
    if ((key->is_foreign && !session->is_standalone) || is_denied(key, rules)) return false;
    return (session->tracking & TRACKING_NOLOOP) == 0 || key->client != session->id;
}

/* Returns false if no key concerns the session. */
static bool write_keys(struct changed_key *const *keys, uint32_t count,
                       const struct session *session, const struct user *rules,
                       struct buffer *text) {
    uint32_t left = 0;
    for (uint32_t i = 0; i < count; i++)
        left += concerns(keys[i], session, rules);
    struct reply reply = {.out = text, .protocol = 2};
    text->size = 0;
    reply_array(&reply, left);
    for (uint32_t i = 0; i < count; i++)
        if (concerns(keys[i], session, rules)) reply_bulk(&reply, changed_key_name(keys[i]));
    return left > 0;
}

static void tell_audience(struct replica *replica, const struct audience *audience,
                          struct changed_key *const *keys, uint32_t count) {
    struct buffer shared[2] = {{0}}, own = {0}; /* shared: by `is_standalone` */
    bool has_keys[2] = {false, false};
    for (uint32_t i = 0; i < audience->count; i++) {
        struct session *session = replica_find_session(replica, audience->clients[i]);
        CHECK(session != NULL);
        const struct user *rules = key_rules(replica, session);
        if (rules != NULL) invalidate_denied(replica, session, rules, keys, count);
        if (rules != NULL || session->tracking & TRACKING_NOLOOP) {
            if (write_keys(keys, count, session, rules, &own))
                invalidate(replica, session, buffer_bytes(&own));
            continue;
        }
        bool kind = session->is_standalone;
        if (shared[kind].size == 0)
            has_keys[kind] = write_keys(keys, count, session, NULL, &shared[kind]);
        if (has_keys[kind]) invalidate(replica, session, buffer_bytes(&shared[kind]));
    }
    buffer_clear(&shared[0]);
    buffer_clear(&shared[1]);
    buffer_clear(&own);
}

/* Of keys in order: the first that is not before the prefix. */
static uint32_t first_of(struct changed_key *const *keys, uint32_t count, struct bytes prefix) {
    uint32_t first = 0, behind = count;
    while (first < behind) {
        uint32_t middle = first + (behind - first) / 2;
        if (bytes_compare(changed_key_name(keys[middle]), prefix) < 0)
            first = middle + 1;
        else
            behind = middle;
    }
    return first;
}

static void broadcast(struct replica *replica) {
    struct broadcasts *broadcasts = &replica->tracking.broadcasts;
    uint32_t count;
    struct changed_key **keys = broadcasts_take(broadcasts, &count);
    for (uint32_t i = 0; i < broadcasts->count && count > 0; i++) {
        const struct audience *audience = &broadcasts->audiences[i];
        struct bytes prefix = buffer_bytes(&audience->prefix);
        uint32_t first = first_of(keys, count, prefix), behind = first;
        while (behind < count && bytes_begin_with(changed_key_name(keys[behind]), prefix))
            behind++;
        if (behind > first) tell_audience(replica, audience, keys + first, behind - first);
    }
    for (uint32_t i = 0; i < count; i++)
        memory_release(keys[i]);
    memory_release(keys);
}

static void forget_any(struct replica *replica) {
    struct tracked_key *key = tracked_keys_take_any(&replica->tracking.keys, &replica->random);
    tell_clients(replica, key, BY_ANYBODY);
    memory_release(key);
}

/* True if there are still too many. */
static bool forget_some(struct replica *replica) {
    struct tracking *tracking = &replica->tracking;
    uint64_t max = replica->config.tracked_keys_max;
    uint64_t bytes_max = replica->client_memory.limit.tracked_bytes;
    while (bytes_max != 0 && tracking->keys.bytes > bytes_max)
        forget_any(replica);
    for (uint32_t i = 0; i < FORGOTTEN_BY_TURN; i++) {
        if (max == 0 || tracked_keys_count(&tracking->keys) <= max) return false;
        forget_any(replica);
    }
    return tracked_keys_count(&tracking->keys) > max;
}

/* The node does not know which absent keys a broadcast client has cached, so the client has to drop
 * its whole cache. It does so when the migration is over, and not after each step. */
static void invalidate_broadcasts(struct replica *replica) {
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->tracking & TRACKING_BROADCAST) invalidate(replica, session, (struct bytes){0});
    }
}

/* True if there is more to do. */
static bool follow_migrations(struct replica *replica) {
    struct tracking *tracking = &replica->tracking;
    const struct shard_state *shards = storages_shards(replica->storages);
    if (LIKELY(shards == NULL)) return false;
    if (tracking->has_lost_slots && shard_state_open_job(shards) == NULL) {
        tracking->has_lost_slots = false;
        invalidate_broadcasts(replica);
    }
    return tracked_keys_index(&tracking->keys, INDEXED_BY_TURN);
}

bool replica_tend_tracking(struct replica *replica) {
    struct tracking *tracking = &replica->tracking;
    bool more = tracked_keys_free_some(&tracking->keys, FREED_BY_TURN);
    if (tracking->clients == 0) return more;
    for (uint32_t i = 0; tracking->has_new_protocols && i < table_size(replica->sessions); i++)
        session_invalidate_missed(replica, table_at(replica->sessions, i));
    tracking->has_new_protocols = false;
    broadcast(replica);
    more |= follow_migrations(replica);
    bool was_cut_off = tracking->is_cut_off;
    tracking->is_cut_off = is_cut_off(replica);
    if (tracking->is_cut_off && !was_cut_off &&
        !INJECTED(replica->config.planted, REPLICA_PLANTED_KEEP_CACHES))
        invalidate_all(replica);
    return forget_some(replica) || more;
}

/* --- on and off ---------------------------------------------------------------------------------
 */

void session_untrack(struct replica *replica, struct session *session) {
    struct tracking *tracking = &replica->tracking;
    if (session->tracking == 0) return;
    if (session->tracking & TRACKING_BROADCAST)
        broadcasts_leave(&tracking->broadcasts, session->id);
    session->tracking = 0;
    session->tracking_target = 0;
    session->may_cache_denied = false;
    session->memory.prefix_bytes = 0;
    if (--tracking->clients > 0) return;
    storages_tell_changes(replica->storages, replica->taps.has_changes);
    tracking->has_lost_slots = false;
    tracked_keys_drop(&tracking->keys);
    broadcasts_clear(&tracking->broadcasts);
    buffer_clear(&tracking->text);
}

void session_track(struct replica *replica, struct session *session,
                   const struct tracking_wish *wish) {
    struct tracking *tracking = &replica->tracking;
    if (wish == NULL) {
        session_untrack(replica, session);
        return;
    }
    if (session->tracking == 0 && tracking->clients++ == 0) {
        storages_tell_changes(replica->storages, true);
        tracking->unanswered = 0;
        tracking->is_cut_off = is_cut_off(replica); /* It has nothing that it should forget. */
        replica->time.clock_told_us = 0;            /* The leader learns that this node listens. */
    }
    session->tracking = (uint8_t)((session->tracking & (TRACKING_CHOSEN | TRACKING_MISSED)) |
                                  TRACKING_ON | wish->flags);
    session->tracking_target = wish->target;
    if (!(wish->flags & TRACKING_BROADCAST)) return;
    session->keys_hash = key_rules_hash(replica, session);
    session->may_cache_denied |= session->awaits_user;
    if (wish->prefix_count == 0)
        broadcasts_join(&tracking->broadcasts, (struct bytes){0}, session->id);
    for (uint32_t i = 0; i < wish->prefix_count; i++) {
        broadcasts_join(&tracking->broadcasts, wish->prefixes[i], session->id);
        session->memory.prefix_bytes += sizeof(struct audience) + wish->prefixes[i].size;
    }
}

void replica_clear_tracking(struct replica *replica) {
    tracked_keys_clear(&replica->tracking.keys);
    broadcasts_clear(&replica->tracking.broadcasts);
}

uint32_t session_prefixes(const struct replica *replica, const struct session *session,
                          struct buffer *prefixes) {
    const struct broadcasts *broadcasts = &replica->tracking.broadcasts;
    uint32_t count = 0;
    for (uint32_t i = 0; i < broadcasts->count; i++) {
        if (!audience_has(&broadcasts->audiences[i], session->id)) continue;
        struct bytes prefix = buffer_bytes(&broadcasts->audiences[i].prefix);
        buffer_append(prefixes, &prefix, sizeof(prefix));
        count++;
    }
    return count;
}

struct tracking_figures replica_tracking_figures(const struct replica *replica) {
    const struct tracking *tracking = &replica->tracking;
    return (struct tracking_figures){.clients = tracking->clients,
                                     .keys = tracked_keys_count(&tracking->keys),
                                     .items = tracking->keys.items,
                                     .prefixes = tracking->broadcasts.count};
}

void replica_set_tracked_keys_max(struct replica *replica, uint64_t keys_max) {
    replica->config.tracked_keys_max = keys_max;
}
