/* presence.c: clients that follow the event channels, and check that each event arrives exactly
 * once and in order for as long as their connection lasts.
 *
 * Subscription events. Each client subscribes to the channel "p", leaves it again and changes its
 * metadata. It keeps a roster of the other subscribers from one PUBSUB SUBSCRIBERS and the events
 * since. Every event must fit the roster, and every later PUBSUB SUBSCRIBERS must equal it.
 *
 * Leader and member events. The expected sequence is derived from the committed log. A client's
 * first leader event fixes its position there, and every later event must be the next one. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "src/replica/state/broadcasts.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

/* Subscribers of failed nodes stay for a while, so there may be more than there are clients. */
enum { ROSTER_MAX = 64 * CLIENTS_MAX, TEXT_SIZE = 64, EVENT_CHANNELS = 3 };

struct roster_entry {
    uint64_t node, id;
    uint64_t metadata; /* a number that is never reused; 0: empty */
};

struct follower {
    uint64_t id;
    uint32_t replies_due;
    bool has_begun, is_subscribed, has_roster;
    uint64_t metadata; /* its own */
    uint32_t roster_size;
    struct roster_entry roster[ROSTER_MAX];
    size_t next_event; /* an offset in `expected`; 0 before the first leader event */
};

struct presence {
    struct follower followers[CLIENTS_MAX];
    uint64_t last_metadata;
    struct buffer expected; /* leader and member events, each between two line feeds */
    bool has_gap;           /* an entry was not available, so `expected` may be incomplete */
};

void presence_create(struct world *world) {
    world->presence = memory_allocate_zeroed(sizeof(*world->presence));
    buffer_append_byte(&world->presence->expected, '\n');
}

void presence_destroy(struct world *world) {
    buffer_clear(&world->presence->expected);
    memory_release(world->presence);
}

bool presence_has_client(const struct world *world, uint32_t client) {
    return world->options->seed % 3 == 0 || (world->options->seed % 3 == 1 && client % 2);
}

void presence_begin(struct world *world, uint32_t client, struct session *session) {
    session->protocol = 3;
    world->presence->followers[client].id = session->id;
}

void presence_client_lost(struct world *world, uint32_t client) {
    memset(&world->presence->followers[client], 0, sizeof(struct follower));
}

/* --- requests ------------------------------------------------------------------------------- */

static void set_metadata(struct presence *presence, struct follower *follower, struct buffer *out) {
    char words[TEXT_SIZE];
    follower->metadata = ++presence->last_metadata;
    snprintf(words, sizeof(words), "PUBSUB SETMETA p %" PRIu64, follower->metadata);
    dialogue_write(out, words);
}

void presence_ask(struct world *world, uint32_t client, struct buffer *out) {
    struct follower *follower = &world->presence->followers[client];
    if (follower->replies_due > 0 || world->healed) return;
    follower->replies_due = 1;
    bool uses_agent = clients_node_of(world, client) == 0;
    if (!follower->has_begun) {
        if (uses_agent) dialogue_write(out, "HELLO 3");
        dialogue_write(out, "SUBSCRIBE __pubsub__:p __raft__:leader __raft__:members");
        follower->replies_due = EVENT_CHANNELS + uses_agent;
        follower->has_begun = true;
    } else if (!follower->is_subscribed || world_chance(world, 200)) {
        dialogue_write(out, follower->is_subscribed ? "UNSUBSCRIBE p" : "SUBSCRIBE p");
        follower->is_subscribed = !follower->is_subscribed;
        follower->metadata = 0;
    } else if ((uses_agent && follower->metadata == 0) || world_chance(world, 500)) {
        set_metadata(world->presence, follower, out);
    } else {
        dialogue_write(out, "PUBSUB SUBSCRIBERS p");
    }
}

/* --- the roster ----------------------------------------------------------------------------- */

static void copy_text(struct bytes text, char copy[static TEXT_SIZE]) {
    snprintf(copy, TEXT_SIZE, "%.*s", (int)text.size, text.size == 0 ? "" : text.data);
}

static struct roster_entry *find_entry(struct follower *follower, struct roster_entry wanted) {
    for (uint32_t i = 0; i < follower->roster_size; i++) {
        struct roster_entry *entry = &follower->roster[i];
        if (entry->node == wanted.node && entry->id == wanted.id) return entry;
    }
    return NULL;
}

static void add_entry(struct follower *follower, struct roster_entry entry) {
    CHECK(follower->roster_size < ROSTER_MAX);
    follower->roster[follower->roster_size++] = entry;
}

static bool take_subscription_event(struct follower *follower, struct bytes message) {
    char text[TEXT_SIZE];
    copy_text(message, text);
    char *rest = text + strcspn(text, " ");
    struct roster_entry subject = {.node = strtoull(rest, &rest, 10)};
    subject.id = strtoull(rest, &rest, 10);
    subject.metadata = strtoull(rest, &rest, 10);
    struct roster_entry *entry = find_entry(follower, subject);
    if (bytes_begin_with(message, BYTES("subscribe "))) {
        add_entry(follower, subject);
        return entry == NULL;
    }
    if (entry == NULL) return false;
    if (bytes_begin_with(message, BYTES("unsubscribe "))) {
        *entry = follower->roster[--follower->roster_size];
        return true;
    }
    bool is_newer = subject.metadata > entry->metadata;
    entry->metadata = subject.metadata;
    return is_newer && bytes_begin_with(message, BYTES("meta "));
}

static struct roster_entry read_entry(const struct reply_value *map) {
    char metadata[TEXT_SIZE];
    copy_text(map->elements[5].text, metadata);
    return (struct roster_entry){.node = (uint64_t)map->elements[1].integer,
                                 .id = (uint64_t)map->elements[3].integer,
                                 .metadata = strtoull(metadata, NULL, 10)};
}

static bool take_subscribers(struct world *world, uint32_t client, const struct reply_value *list) {
    struct follower *follower = &world->presence->followers[client];
    bool is_listed = false, is_equal = true;
    for (size_t i = 0; i < list->count; i++) {
        struct roster_entry listed = read_entry(&list->elements[i]);
        /* A client of the agent has node 0, and finds its id by its metadata. */
        if (listed.node == 0 && listed.metadata == follower->metadata && follower->id == 0)
            follower->id = listed.id;
        if (listed.node == clients_node_of(world, client) && listed.id == follower->id) {
            is_listed = true;
            is_equal &= listed.metadata == follower->metadata;
            continue;
        }
        if (!follower->has_roster) add_entry(follower, listed);
        const struct roster_entry *entry = find_entry(follower, listed);
        is_equal &= entry != NULL && entry->metadata == listed.metadata;
    }
    /* Then the cluster has dropped its node's subscribers, and the connection is about to end. */
    if (!is_listed) return clients_node_of(world, client) != 0;
    world->result->figures.rosters_compared += follower->has_roster;
    follower->has_roster = true;
    return is_equal && list->count == follower->roster_size + 1;
}

/* --- leaders and members -------------------------------------------------------------------- */

static void expect_members(struct buffer *expected, const char *image) {
    struct members members;
    enum error error = members_decode(entry_body(image), &members);
    CHECK(error == ERROR_NONE);
    if (members.joint) return;
    for (uint32_t i = 0; i < members.count; i++) {
        const struct member *member = &members.at[i];
        bool votes = (members_voters(&members) >> member->id & 1) != 0;
        buffer_append_format(expected, "%u,%s:%u,%s%c", member->id, member->host, member->port,
                             votes ? "voter" : "learner", i + 1 < members.count ? ' ' : '\n');
    }
}

void presence_note_committed(struct world *world, const char *image, uint32_t leader) {
    struct presence *presence = world->presence;
    if (image == NULL)
        presence->has_gap = true;
    else if (entry_type(image) == ENTRY_NOOP)
        buffer_append_format(&presence->expected, "%u %" PRIu64 "\n", leader, entry_term(image));
    else if (entry_type(image) == ENTRY_CONFIG)
        expect_members(&presence->expected, image);
}

static bool take_cluster_event(const struct presence *presence, struct follower *follower,
                               struct bytes message, bool is_of_leader) {
    bool is_first = follower->next_event == 0;
    if (presence->has_gap || (is_first && !is_of_leader)) return true;
    struct buffer line = {0};
    buffer_append_format(&line, "\n%.*s\n", (int)message.size, message.data);
    struct bytes rest =
        bytes_slice(buffer_bytes(&presence->expected), follower->next_event, SIZE_MAX);
    const char *found = memmem(rest.data, rest.size, line.data, line.size);
    if (found != NULL)
        follower->next_event = (size_t)(found - presence->expected.data) + line.size - 1;
    buffer_clear(&line);
    return is_first ? found != NULL : found == rest.data;
}

/* --- replies and pushes --------------------------------------------------------------------- */

static bool take_message(struct world *world, struct follower *follower, struct bytes channel,
                         struct bytes message) {
    struct figures *figures = &world->result->figures;
    if (bytes_equal(channel, BYTES("__pubsub__:p"))) {
        figures->subscription_events++;
        return !follower->has_roster || take_subscription_event(follower, message);
    }
    bool is_of_leader = bytes_equal(channel, BYTES("__raft__:leader"));
    figures->leader_events += is_of_leader;
    figures->member_events += !is_of_leader;
    return take_cluster_event(world->presence, follower, message, is_of_leader);
}

bool presence_take(struct world *world, uint32_t client, const struct reply_value *value) {
    struct follower *follower = &world->presence->followers[client];
    if (value->type == REPLY_PUSH && bytes_equal(value->elements[0].text, BYTES("message")))
        return take_message(world, follower, value->elements[1].text, value->elements[2].text);
    if (follower->replies_due == 0) return false;
    follower->replies_due--;
    if (value->type == REPLY_ARRAY) return take_subscribers(world, client, value);
    return value->type == REPLY_PUSH || dialogue_is_status(value, "OK");
}
