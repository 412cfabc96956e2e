/* usage_polls.c: see usage_polls.h.
 *
 * PACKET_USAGE_POLL     the owner and the poll's number (8 each), by_frequency (1), and the names,
 *                       each with its size (4). A name is the database (1) and the key.
 * PACKET_USAGE_ANSWER   the owner and the number, the seconds for which each node id has been
 *                       silent (4 each), and a figure for each name (4 each). */
#include "src/replica/cluster/usage_polls.h"

#include "base/table.h"
#include "storages/core/cluster/wire.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/scripts/script_ids.h"
#include "storages/generic/keys.h"

enum {
    PATIENCE_US = 500 * 1000, /* for an answer */
    FRESH_US = 1000 * 1000,   /* for the run that a poll has delayed, after the patience */
    KEPT_US = 60 * 1000 * 1000,
    TEND_US = 100 * 1000,
    NAMES_BYTES_MAX = 16 << 20,
    CONTROL_BYTES_MAX = 64 << 10, /* a larger packet takes the bulk connection */
    LOOKAHEAD_MAX = 1024,         /* commands of a pipeline that share a poll */
    SCRIPT_ROUNDS_MAX = 8,        /* a script may ask for other keys in each run */
};

/* Added to the client's id, which has fewer bits. */
static const uint64_t of_script = UINT64_C(1) << 63, of_gateway = UINT64_C(1) << 62;

struct polled_key {
    uint32_t figure; /* the best of the answers */
    uint32_t size;
    char name[];
};

struct usage_poll {
    uint64_t owner;
    struct table *keys; /* of struct polled_key, in the order of the packet */
    size_t bytes;       /* of their names */
    uint64_t number, sent_us;
    uint32_t sent_keys, rounds;
    bool by_frequency;
    bool is_lacking;                        /* the running script has asked for more than it has */
    uint32_t awaited, answered;             /* bits 1 << id */
    uint32_t silence_s[RAFT_NODES_MAX + 1]; /* by id: the shortest that any member has reported */
    /* The commands that it counts for. Of a session: those within so many bytes of its input. Of a
     * gateway's client: so many more units. Of a script: 1 until it has been answered. */
    uint64_t covers;
    uint64_t needed_index; /* the units that it has admitted are applied with this entry */
};

/* --- members ---------------------------------------------------------------------------------- */

static uint32_t other_data_members(const struct replica *replica) {
    const struct members *members = replica_members(replica);
    uint32_t nodes = 0;
    for (uint32_t i = 0; members != NULL && i < members->count; i++)
        if (!replica_knows_as_witness(replica, members->at[i].id)) nodes |= 1u << members->at[i].id;
    return nodes & ~(1u << replica->config.raft.id);
}

/* For how long the node can have answered no read, as far as this one can tell. A read needs the
 * leader, and the leader is among those that report this. A removed member counts too, because its
 * knowledge has gone with it. */
static uint32_t own_silence_s(const struct replica *replica, uint32_t id, uint32_t members) {
    uint64_t heard_us = replica->availability.members[id].heard_us;
    bool is_member = (members & 1u << id) != 0;
    bool was_member = heard_us != 0 && id != replica->config.raft.id;
    if (!is_member && (!was_member || replica_knows_as_witness(replica, id))) return UINT32_MAX;
    if (is_member && replica->config.read_mode == REPLICA_READ_LOCAL) return 0;
    if (heard_us == 0) heard_us = replica->first.now_us;
    return (uint32_t)((replica->now.now_us - heard_us) / 1000000);
}

static void note_own_silences(const struct replica *replica, uint32_t *silence_s) {
    uint32_t members = other_data_members(replica);
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        silence_s[id] = own_silence_s(replica, id, members);
}

static uint32_t least(uint32_t a, uint32_t b) {
    return a < b ? a : b;
}

/* A member without an answer may have seen the key in use just before it fell silent. */
static uint32_t limit_idle(uint32_t idle_s, const uint32_t *silence_s, uint32_t answered) {
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if ((answered & 1u << id) == 0) idle_s = least(idle_s, silence_s[id]);
    return idle_s;
}

bool usage_polls_is_replaying(const void *context) {
    const struct replica *replica = context;
    return replica->proposer.origin == 0 || replica->is_unloaded;
}

/* --- a poll ----------------------------------------------------------------------------------- */

static struct bytes name_of(const void *entry) {
    const struct polled_key *key = entry;
    return bytes_of(key->name, key->size);
}

static struct bytes owner_of(const void *entry) {
    return bytes_of(&((const struct usage_poll *)entry)->owner, sizeof(uint64_t));
}

static struct usage_poll *find_poll(const struct replica *replica, uint64_t owner) {
    const struct table *polls = replica->usage_polls->polls;
    return polls == NULL ? NULL : table_get(polls, bytes_of(&owner, sizeof(owner)));
}

static struct usage_poll *open_poll(struct replica *replica, uint64_t owner) {
    struct usage_polls *polls = replica->usage_polls;
    struct usage_poll *poll = find_poll(replica, owner);
    if (poll != NULL) return poll;
    if (polls->polls == NULL) polls->polls = table_create(owner_of, replica->config.hash_seed);
    poll = memory_allocate_zeroed(sizeof(*poll));
    poll->owner = owner;
    poll->keys = table_create(name_of, replica->config.hash_seed);
    poll->sent_us = replica->now.now_us;
    (void)table_add(polls->polls, poll);
    return poll;
}

static void reset_poll(struct usage_poll *poll) {
    (void)table_release_some(poll->keys, &(uint64_t){UINT64_MAX});
    *poll = (struct usage_poll){.owner = poll->owner, .keys = poll->keys, .sent_us = poll->sent_us};
}

static void remove_poll(struct usage_polls *polls, uint32_t position) {
    struct usage_poll *poll = table_remove(polls->polls, position);
    reset_poll(poll);
    table_destroy(poll->keys);
    memory_release(poll);
}

void usage_polls_clear(struct usage_polls *polls) {
    while (polls->polls != NULL && table_size(polls->polls) > 0)
        remove_poll(polls, 0);
    table_destroy(polls->polls);
}

/* Returns the key's position in the poll, or TABLE_NONE. `adds` has no effect on a full poll. */
static uint32_t find_key(struct usage_poll *poll, uint8_t db, struct bytes key, bool adds) {
    if (key.size >= NAMES_BYTES_MAX) return TABLE_NONE;
    struct polled_key *entry = memory_allocate(sizeof(*entry) + 1 + key.size);
    *entry = (struct polled_key){.size = (uint32_t)key.size + 1};
    entry->name[0] = (char)db;
    if (key.size > 0) memcpy(entry->name + 1, key.data, key.size);
    uint32_t position = table_find(poll->keys, name_of(entry));
    if (position != TABLE_NONE || !adds || poll->bytes >= NAMES_BYTES_MAX) {
        memory_release(entry);
        return position;
    }
    poll->bytes += sizeof(uint32_t) + entry->size;
    return table_add(poll->keys, entry);
}

/* It changes no other figure. */
static uint32_t no_figure(bool by_frequency) {
    return by_frequency ? 0 : UINT32_MAX;
}

static uint32_t best_of(uint32_t a, uint32_t b, bool by_frequency) {
    return (a > b) == by_frequency ? a : b;
}

static void send_poll(struct replica *replica, struct usage_poll *poll) {
    poll->number = random_next(&replica->random); /* An answer may outlive this process. */
    poll->sent_us = replica->now.now_us;
    poll->sent_keys = table_size(poll->keys);
    poll->by_frequency = storages_key_usage(replica->storages)->by_frequency;
    poll->awaited = poll->answered = 0;
    poll->rounds++;
    note_own_silences(replica, poll->silence_s);
    struct buffer body = {0};
    buffer_append_u64(&body, poll->owner);
    buffer_append_u64(&body, poll->number);
    wire_put_u8(&body, poll->by_frequency);
    for (uint32_t i = 0; i < poll->sent_keys; i++) {
        struct polled_key *key = table_at(poll->keys, i);
        key->figure = no_figure(poll->by_frequency);
        wire_put_sized(&body, name_of(key));
    }
    uint32_t members = other_data_members(replica);
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        if ((members & 1u << id) == 0 || !replica->link_up[id] ||
            replica->speaks[id] < LEVEL_OF_TRUE_FIGURES)
            continue;
        struct replica_packet *packet =
            packet_create(id, body.size > CONTROL_BYTES_MAX, PACKET_USAGE_POLL);
        buffer_append_bytes(&packet->head, buffer_bytes(&body));
        replica_send(replica, packet, 0);
        poll->awaited |= 1u << id & ~replica->usage_polls->unresponsive;
    }
    buffer_clear(&body);
}

/* A member that is late delays no further poll until it has answered one. */
static bool is_complete(struct replica *replica, struct usage_poll *poll) {
    if (poll->awaited != 0 && replica_has_waited(replica, poll->sent_us, PATIENCE_US)) {
        replica->usage_polls->unresponsive |= poll->awaited;
        poll->awaited = 0;
    }
    return poll->awaited == 0;
}

static bool is_fresh(const struct replica *replica, const struct usage_poll *poll) {
    return poll->covers > 0 && !replica_has_waited(replica, poll->sent_us, PATIENCE_US + FRESH_US);
}

void usage_polls_tend(struct replica *replica) {
    struct usage_polls *polls = replica->usage_polls;
    if (LIKELY(polls->polls == NULL) || replica->now.now_us - polls->tended_us < TEND_US) return;
    polls->tended_us = replica->now.now_us;
    bool has_timed_out = false;
    for (uint32_t i = table_size(polls->polls); i-- > 0;) {
        struct usage_poll *poll = table_at(polls->polls, i);
        has_timed_out |= poll->awaited != 0 && is_complete(replica, poll);
        bool has_left = (poll->owner & of_gateway) == 0 &&
                        replica_find_session(replica, poll->owner & ~of_script) == NULL;
        if (has_left || replica_has_waited(replica, poll->sent_us, KEPT_US)) remove_poll(polls, i);
    }
    if (has_timed_out) replica_pump_readers(replica);
}

/* --- packets ---------------------------------------------------------------------------------- */

/* A node that is catching up has lost its knowledge, and may lack the key so far. */
static uint32_t own_figure(struct replica *replica, struct bytes name, bool by_frequency) {
    const struct key_usage *usage = storages_key_usage(replica->storages);
    if (usage_polls_is_replaying(replica) || usage->by_frequency != by_frequency) return 0;
    const struct item *item =
        keyspace_physical(replica->storages, (uint8_t)name.data[0], bytes_slice(name, 1, SIZE_MAX));
    if (item == NULL) return no_figure(by_frequency);
    return by_frequency ? key_usage_frequency(usage, item) : key_usage_idle_s(usage, item);
}

enum error usage_polls_answer(struct replica *replica, uint32_t from, struct bytes body) {
    struct wire wire = {.rest = body};
    struct replica_packet *packet =
        packet_create(from, body.size > CONTROL_BYTES_MAX, PACKET_USAGE_ANSWER);
    buffer_append_u64(&packet->head, wire_u64(&wire));
    buffer_append_u64(&packet->head, wire_u64(&wire));
    bool by_frequency = wire_u8(&wire) != 0;
    uint32_t silence_s[RAFT_NODES_MAX + 1];
    note_own_silences(replica, silence_s);
    buffer_append(&packet->head, silence_s + 1, RAFT_NODES_MAX * sizeof(*silence_s));
    while (wire.rest.size > 0 && !wire.is_malformed) {
        struct bytes name = wire_sized(&wire);
        wire_require(&wire, name.size > 0);
        if (name.size > 0)
            buffer_append_u32(&packet->head, own_figure(replica, name, by_frequency));
    }
    if (wire.is_malformed) {
        replica_packet_destroy(packet);
        return ERROR_MALFORMED;
    }
    replica_send(replica, packet, 0);
    return ERROR_NONE;
}

enum error usage_polls_receive(struct replica *replica, uint32_t from, struct bytes body) {
    struct wire wire = {.rest = body};
    struct usage_poll *poll = find_poll(replica, wire_u64(&wire));
    uint64_t number = wire_u64(&wire);
    struct wire silences = {.rest = wire_take(&wire, RAFT_NODES_MAX * sizeof(uint32_t))};
    if (wire.is_malformed) return ERROR_MALFORMED;
    replica->usage_polls->unresponsive &= ~(1u << from);
    if (poll == NULL || poll->sent_keys == 0 || poll->number != number) return ERROR_NONE;
    if (wire.rest.size != poll->sent_keys * sizeof(uint32_t)) return ERROR_MALFORMED;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        uint32_t silence_s = wire_u32(&silences);
        if (id != replica->config.raft.id)
            poll->silence_s[id] = least(poll->silence_s[id], silence_s);
    }
    for (uint32_t i = 0; i < poll->sent_keys; i++) {
        struct polled_key *key = table_at(poll->keys, i);
        key->figure = best_of(key->figure, wire_u32(&wire), poll->by_frequency);
    }
    poll->answered |= 1u << from;
    poll->awaited &= ~(1u << from);
    if (poll->awaited == 0 && (poll->owner & of_script) != 0) replica_pump_readers(replica);
    return ERROR_NONE;
}

/* --- commands that name their keys ------------------------------------------------------------ */

static bool needs_polls(const struct replica *replica) {
    return storages_level(replica->storages) >= LEVEL_OF_TRUE_FIGURES &&
           replica->state == REPLICA_RUNNING && other_data_members(replica) != 0;
}

/* A full poll cannot get better. The command then fails where it runs. */
static bool has_key(struct usage_poll *poll, uint8_t db, struct bytes key, bool adds) {
    return find_key(poll, db, key, adds) != TABLE_NONE || poll->bytes >= NAMES_BYTES_MAX ||
           key.size >= NAMES_BYTES_MAX;
}

static bool records_ask_for_usage(struct bytes records) {
    for (struct command_record record; command_record_take(&records, &record);)
        if (keys_asks_for_usage(record.id)) return true;
    return false;
}

static bool has_keys_of_session(struct replica *replica, struct usage_poll *poll,
                                struct session *session, const struct request *request, bool adds) {
    if (!session->in_multi) return has_key(poll, request->db, request->args[2], adds);
    bool has_all = true;
    uint8_t db = session->db;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct queued queued; multi_next(replica, session, &rest, &queued);) {
        if (keys_asks_for_usage(queued.request.command->id))
            has_all &= has_key(poll, db, queued.request.args[2], adds);
        (void)multi_plan_database(replica, session, &queued.request, &db);
        request_args_clear(&queued.args);
    }
    return has_all;
}

static void add_keys_of_pipeline(struct usage_poll *poll, const struct session *session) {
    const struct request_limits limits = {.bulk_max = CONTROL_BYTES_MAX, .args_max = LOOKAHEAD_MAX};
    struct bytes input =
        bytes_slice(buffer_bytes(&session->input), session->input_consumed, CONTROL_BYTES_MAX);
    struct request_parser parser = {0};
    for (uint32_t i = 0; i < LOOKAHEAD_MAX && input.size > 0; i++) {
        if (request_parse(&parser, &limits, input.data, input.size) != REQUEST_DONE) break;
        struct request request = session_parsed_request(session, &parser);
        if (request.command != NULL && keys_asks_for_usage(request.command->id))
            (void)find_key(poll, request.db, request.args[2], true);
        input = bytes_slice(input, parser.consumed, SIZE_MAX);
    }
    request_clear(&parser);
}

static bool is_usage_script(const struct replica *replica, const struct request *request) {
    if ((request->command->flags & COMMAND_SCRIPTED) == 0) return false;
    const struct scripts *scripts = storages_scripts(replica->storages);
    struct bytes first = request->args[1];
    if (!names_script(request->command->id)) return script_names_usage(first);
    if (!scripts->may_name_usage || first.size != SHA1_TEXT_SIZE) return false;
    const struct script *script = scripts_find(scripts, first);
    return script != NULL && script->names_usage;
}

struct verdict usage_polls_admit(struct replica *replica, struct session *session,
                                 const struct request *request) {
    bool is_script = !session->in_multi && is_usage_script(replica, request);
    if ((is_script || session->awaits_usage_script) && session->queue.count > 0)
        return verdict_wait(REASON_KEY_USAGE);
    session->awaits_usage_script = is_script;
    bool names_keys = session->in_multi ? session_executes_transaction(session, request->command) &&
                                              records_ask_for_usage(buffer_bytes(&session->multi))
                                        : keys_asks_for_usage(request->command->id);
    if (!names_keys || !needs_polls(replica)) return verdict_run();
    struct usage_poll *poll = open_poll(replica, session->id);
    uint64_t position = session->input_bytes - (session->input.size - session->input_consumed);
    if (poll->sent_keys == 0 || position > poll->covers ||
        !has_keys_of_session(replica, poll, session, request, false)) {
        /* The commands in the reply queue may still need the last poll. */
        if (poll->sent_keys > 0 && session->queue.count > 0) return verdict_wait(REASON_KEY_USAGE);
        reset_poll(poll);
        (void)has_keys_of_session(replica, poll, session, request, true);
        add_keys_of_pipeline(poll, session);
        poll->covers = session->input_bytes;
        send_poll(replica, poll);
    }
    bool is_ready = poll->sent_keys == 0 || is_complete(replica, poll);
    return is_ready ? verdict_run() : verdict_wait(REASON_KEY_USAGE);
}

/* Of the client's records among these. Returns how many of them ask for a key that the poll has. */
static uint64_t count_keys_of_records(struct usage_poll *poll, uint64_t client,
                                      struct bytes records, bool adds, bool *has_all) {
    uint64_t count = 0;
    for (struct command_record record; command_record_take(&records, &record);) {
        if (!keys_asks_for_usage(record.id) || record.client != client || record.count != 2)
            continue;
        struct bytes args[2];
        command_record_arguments(&record, args);
        *has_all &= has_key(poll, record.db, args[1], adds);
        count++;
    }
    return count;
}

bool usage_polls_admit_remote(struct replica *replica, struct bytes records, struct bytes later,
                              bool is_logged) {
    if (LIKELY(!records_ask_for_usage(records)) || !needs_polls(replica)) return true;
    struct command_record first;
    CHECK(command_record_read(records, &first) == ERROR_NONE);
    struct usage_poll *poll = open_poll(replica, first.client | of_gateway);
    bool has_all = true;
    uint64_t count = count_keys_of_records(poll, first.client, records, false, &has_all);
    if (!has_all || !is_fresh(replica, poll) || count > poll->covers) {
        if (replica->applied_index < poll->needed_index) return false;
        reset_poll(poll);
        poll->covers = count_keys_of_records(poll, first.client, records, true, &has_all) +
                       count_keys_of_records(poll, first.client, later, true, &has_all);
        send_poll(replica, poll);
    }
    if (poll->sent_keys > 0 && !is_complete(replica, poll)) return false;
    poll->covers -= count;
    if (is_logged) poll->needed_index = raft_last_index(replica->raft) + 1;
    return true;
}

/* --- where a command runs --------------------------------------------------------------------- */

/* The first call of a run decides whether the script's last poll still counts. */
static struct usage_poll *poll_of_script(struct replica *replica, uint64_t owner) {
    if (replica->script_poll != NULL) return replica->script_poll;
    struct usage_poll *poll = replica->script_poll = open_poll(replica, owner | of_script);
    uint32_t rounds = poll->rounds;
    if (!is_fresh(replica, poll)) reset_poll(poll);
    poll->rounds = rounds;
    return poll;
}

bool usage_polls_combine(void *context, const struct command_call *call, uint32_t *figure) {
    struct replica *replica = context;
    bool by_frequency = storages_key_usage(replica->storages)->by_frequency;
    if (!needs_polls(replica)) {
        uint32_t silence_s[RAFT_NODES_MAX + 1];
        note_own_silences(replica, silence_s);
        if (!by_frequency) *figure = limit_idle(*figure, silence_s, 0);
        return true;
    }
    bool is_remote = replica->usage_polls->runs_remote_read || origin_is_remote(call->origin);
    uint64_t owner = call->client | (is_remote ? of_gateway : 0);
    struct usage_poll *poll =
        call->in_script ? poll_of_script(replica, owner) : find_poll(replica, owner);
    if (poll == NULL) return false;
    uint32_t position = find_key(poll, call->db, call->args[2], call->in_script);
    if (position >= poll->sent_keys || !is_complete(replica, poll)) {
        /* A script goes on with this node's figure, to name its other keys. */
        poll->is_lacking = call->in_script;
        return call->in_script;
    }
    const struct polled_key *key = table_at(poll->keys, position);
    *figure = best_of(*figure, poll->by_frequency == by_frequency ? key->figure : 0, by_frequency);
    if (!by_frequency) *figure = limit_idle(*figure, poll->silence_s, poll->answered);
    return true;
}

bool usage_polls_review_script(struct replica *replica, struct reply *reply, size_t mark,
                               bool may_repeat) {
    struct usage_poll *poll = replica->script_poll;
    replica->script_poll = NULL;
    bool is_lacking = poll->is_lacking, waits = !is_complete(replica, poll);
    poll->is_lacking = false;
    if (is_lacking) reply_rewind(reply, mark);
    bool has_more = poll->rounds < SCRIPT_ROUNDS_MAX && table_size(poll->keys) > poll->sent_keys;
    if (!is_lacking || !may_repeat || (!waits && !has_more)) {
        if (is_lacking) reply_error(reply, REPLY_USAGE_UNKNOWN);
        reset_poll(poll);
        return false;
    }
    poll->covers = 1;
    if (!waits) send_poll(replica, poll);
    return true;
}
