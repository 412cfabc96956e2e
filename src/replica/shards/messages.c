/* messages.c: the envelope of messages between shards, where they go, and who handles them.
 *
 *   size  field
 *      1  format (1)
 *      1  enum shard_message_kind
 *     16  the id of the sender's cluster of shards; zeros if it has none
 *     16  the sender's shard
 *     16  the receiver's shard; zeros if it is not known
 *         the address for the answer (shard_members.h), and then the body
 *
 * A message of an unknown kind is ignored, so later versions can add kinds. */
#include "base/memory.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/shards/relay.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/shard_report.h"

enum { MESSAGE_FORMAT = 1 };

static const struct shard_id no_id;

struct shard_id shards_own_id(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (state != NULL && !state->claims.is_joining)
        return state->records[shard_state_uses_former_id(state) ? state->step.giver : SHARD_SELF]
            .id;
    struct shard_id id;
    _Static_assert(sizeof(id) == sizeof(replica->config.cluster), "one is made from the other");
    memcpy(&id, replica->config.cluster, sizeof(id));
    return id;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Listing the members is too slow for each of the frequent messages. */
static const struct shard_address *own_address(struct replica *replica) {
    struct shard_links *links = shards_links(replica);
    const struct shard_config *config = &replica->config.shards;
    bool is_fresh = links->own_address_us != 0 &&
                    replica->now.now_us - links->own_address_us < config->retry_us;
    if (is_fresh || config->list_members == NULL) return &links->own_address;
    struct shard_members members;
    config->list_members(config->context, &members);
    for (uint32_t i = 0; i < members.count; i++)
        if (memcmp(members.at[i].uuid, replica->config.node_uuid, SHARD_UUID_SIZE) == 0)
            links->own_address = members.at[i].address;
    links->own_address_us = replica->now.now_us;
    return &links->own_address;
}

static struct buffer *queue_message(struct replica *replica, const struct shard_address *address,
                                    const struct shard_envelope *envelope) {
    struct shard_links *links = shards_links(replica);
    struct shard_message *message = memory_allocate_zeroed(sizeof(*message));
    message->to = *address;
    if (links->last == NULL)
        links->first = message;
    else
        links->last->next = message;
    links->last = message;
    struct buffer *out = &message->body;
    wire_put_u8(out, MESSAGE_FORMAT);
    wire_put_u8(out, envelope->kind);
    buffer_append(out, &envelope->cluster, sizeof(envelope->cluster));
    buffer_append(out, &envelope->from, sizeof(envelope->from));
    buffer_append(out, &envelope->to, sizeof(envelope->to));
    shard_address_put(&envelope->reply_to, out);
    return out;
}

struct buffer *shards_send_to(struct replica *replica, const struct shard_address *address,
                              const struct shard_id *shard, enum shard_message_kind kind) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (kind <= MESSAGE_REPORT || kind == MESSAGE_MEET_ANSWER)
        shards_links(replica)->own_address_us = 0;
    return queue_message(replica, address,
                         &(struct shard_envelope){
                             .kind = (uint8_t)kind,
                             .cluster = state == NULL ? no_id : state->cluster,
                             .from = shards_own_id(replica),
                             .to = shard == NULL ? no_id : *shard,
                             .reply_to = *own_address(replica),
                         });
}

static void choose_next_node(struct replica *replica, uint8_t shard) {
    struct shard_link *link = shards_link(replica, shard);
    const struct shard_record *record = &storages_shards(replica->storages)->records[shard];
    struct shard_members members;
    if (!shard_members_decode(buffer_bytes(&record->members), &members) || members.count == 0)
        return;
    uint32_t next = link->next_node % members.count;
    if (shard_address_equal(&members.at[next].address, &link->contact))
        next = (next + 1) % members.count;
    link->contact = members.at[next].address;
    link->next_node = next + 1;
    link->changed_us = replica->now.now_us;
}

void shards_try_next_node(struct replica *replica, uint8_t shard) {
    const struct shard_link *link = shards_link(replica, shard);
    uint64_t since_us = link->heard_us > link->changed_us ? link->heard_us : link->changed_us;
    if (replica->now.now_us - since_us >= replica->config.shards.retry_us)
        choose_next_node(replica, shard);
}

struct buffer *shards_send(struct replica *replica, uint8_t shard, enum shard_message_kind kind) {
    struct shard_link *link = shards_link(replica, shard);
    if (link->contact.host[0] == '\0') choose_next_node(replica, shard);
    return shards_send_to(replica, &link->contact, &link->id, kind);
}

struct buffer *shards_answer(struct replica *replica, const struct shard_envelope *envelope,
                             enum shard_message_kind kind) {
    if (envelope->nonce == 0)
        return shards_send_to(replica, &envelope->reply_to, &envelope->from, kind);
    struct buffer *out =
        shards_send_to(replica, &envelope->reply_to, &envelope->from, MESSAGE_MEET_ANSWER);
    buffer_append_u64(out, envelope->nonce);
    wire_put_u8(out, (uint8_t)kind);
    return out;
}

struct shard_message *replica_next_shard_message(struct replica *replica) {
    struct shard_links *links = replica->shard_links;
    while (UNLIKELY(links != NULL) && links->first != NULL) {
        struct shard_message *message = links->first;
        links->first = message->next;
        if (links->first == NULL) links->last = NULL;
        message->next = NULL;
        if (message->to.host[0] != '\0') return message;
        shard_message_destroy(message);
    }
    return NULL;
}

void shard_message_destroy(struct shard_message *message) {
    buffer_clear(&message->body);
    memory_release(message);
}

/* --- receiving -------------------------------------------------------------------------------- */

/* False if this node leads, or knows no leader. */
static bool find_other_leader(const struct replica *replica, struct shard_address *address) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_members members;
    config->list_members(config->context, &members);
    for (uint32_t i = 0; i < members.count && !replica->leading; i++) {
        if (!members.at[i].is_leader) continue;
        *address = members.at[i].address;
        return true;
    }
    return false;
}

static void redirect(struct replica *replica, const struct shard_envelope *envelope) {
    struct shard_address leader;
    if (find_other_leader(replica, &leader))
        shard_address_put(&leader, shards_answer(replica, envelope, MESSAGE_REDIRECT));
}

/* The sender may not know the leader, and would ignore a redirection from a lost shard. A challenge
 * is forwarded only once, because two nodes may each believe that the other one leads. */
static void forward_challenge(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    struct shard_address leader;
    if (wire_u8(&wire) != CHALLENGE_REQUEST || !find_other_leader(replica, &leader)) return;
    struct buffer *out = queue_message(replica, &leader, envelope);
    wire_put_u8(out, CHALLENGE_FORWARDED);
    buffer_append_bytes(out, wire.rest);
}

/* Two nodes may each believe that the other one leads, so this does not always resend at once. */
static void set_contact(struct replica *replica, uint8_t shard,
                        const struct shard_address *address) {
    struct shard_link *link = shards_link(replica, shard);
    if (shard_address_equal(&link->contact, address)) return;
    link->contact = *address;
    link->changed_us = replica->now.now_us;
    if (replica->now.now_us - link->redirected_us < replica->config.shards.retry_us) return;
    link->redirected_us = replica->now.now_us;
    link->is_redirected = true;
    link->is_told = false;
}

static bool receive_redirect(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    struct shard_address address;
    shard_address_take(&wire, &address);
    if (!wire.is_malformed) set_contact(replica, envelope->sender, &address);
    return !wire.is_malformed;
}

/* A shard that is not known yet, or is lost, can only send reports and challenges. */
static bool receive_as_leader(struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    /* Under its former id, a recovered shard begins nothing new. */
    if (envelope->kind == MESSAGE_MEET)
        return (state != NULL && shard_state_uses_former_id(state)) ||
               meeting_receive_request(replica, envelope);
    if (shard_message_is_piece(envelope->kind) && shard_state_uses_former_id(state)) return true;
    shards_wake_at(replica, 0);
    bool is_known = envelope->sender != SHARD_NOBODY &&
                    state->records[envelope->sender].standing != STANDING_LOST;
    if (is_known && envelope->kind != MESSAGE_REDIRECT) {
        set_contact(replica, envelope->sender, &envelope->reply_to);
        shards_link(replica, envelope->sender)->heard_us = replica->now.now_us;
    }
    if (envelope->kind == MESSAGE_REPORT) return reports_receive(replica, envelope);
    if (envelope->kind == MESSAGE_CHALLENGE) return disputes_receive(replica, envelope);
    if (!is_known) return true;
    switch (envelope->kind) {
    case MESSAGE_REDIRECT:
        return receive_redirect(replica, envelope);
    case MESSAGE_PIECE:
    case MESSAGE_SPARE_PIECE:
        return import_receive_piece(replica, envelope);
    case MESSAGE_TAKE:
        return import_receive_take(replica, envelope);
    case MESSAGE_PROGRESS:
        return export_receive_progress(replica, envelope);
    case MESSAGE_CHANGE:
    case MESSAGE_FETCH:
    case MESSAGE_CATALOG:
        return catalog_receive(replica, envelope);
    case MESSAGE_CLAIM:
        return claiming_receive(replica, envelope);
    case MESSAGE_RELAY:
    case MESSAGE_RELAYED:
        return relay_receive(replica, envelope);
    default:
        return true;
    }
}

/* The address may have belonged to a node of another shard. A recovered shard takes the reports for
 * its former id, because two that were recovered at the same time know only each other's. */
static bool is_addressee(const struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_id own = shards_own_id(replica);
    if (envelope->kind == MESSAGE_MEET || shard_id_equal(&envelope->to, &own)) return true;
    return envelope->kind == MESSAGE_REPORT && state != NULL &&
           shards_is_heir_of(state, shard_state_find(state, &envelope->to));
}

/* For a message to another shard. Forgotten shards, whose standing is odd, still send and get
 * reports. The sender tries the nodes that it lists in turn, so the first report is passed on to
 * them: they serve after a second. */
static void note_expectation(struct replica *replica, const struct shard_envelope *envelope) {
    struct shard_report report;
    if (envelope->kind != MESSAGE_REPORT ||
        !shard_report_read(bytes_slice(envelope->body, 1, SIZE_MAX), &report) ||
        shard_report_standing(&report, &envelope->to) % 2 != 0 ||
        shard_report_standing(&report, &envelope->from) % 2 != 0)
        return;
    struct shard_members own = {0};
    if (replica_shard_expectation(replica) == NULL)
        replica->config.shards.list_members(replica->config.shards.context, &own);
    for (uint32_t i = 0; i < own.count; i++)
        if (memcmp(own.at[i].uuid, replica->config.node_uuid, SHARD_UUID_SIZE) != 0 &&
            shard_report_has_address(&report, &own.at[i].address))
            buffer_append_bytes(queue_message(replica, &own.at[i].address, envelope),
                                envelope->body);
    shards_links(replica)->expectation =
        (struct shard_expectation){envelope->to, envelope->reply_to};
}

const struct shard_expectation *replica_shard_expectation(const struct replica *replica) {
    const struct shard_links *links = replica->shard_links;
    return links != NULL && links->expectation.by.port != 0 ? &links->expectation : NULL;
}

static bool receive(struct replica *replica, struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    uint8_t kind = envelope->kind;
    if (!is_addressee(replica, envelope)) {
        note_expectation(replica, envelope);
        return true;
    }
    if (kind == MESSAGE_CUT || kind == MESSAGE_CUT_ANSWER) return cuts_receive(replica, envelope);
    if (kind == MESSAGE_WELCOME || kind == MESSAGE_REFUSAL)
        return meeting_receive_answer(replica, envelope);
    if (kind == MESSAGE_REDIRECT && !meeting_receive_answer(replica, envelope)) return false;
    if (kind != MESSAGE_MEET) {
        if (state == NULL || !shard_id_equal(&envelope->cluster, &state->cluster)) return true;
        if (state->claims.is_joining) return true;
        envelope->sender = shard_state_find(state, &envelope->from);
        if (envelope->sender == SHARD_SELF) return true;
        if (UNLIKELY(replica_shard_expectation(replica) != NULL) && state->record_count > 1)
            shards_links(replica)->expectation = (struct shard_expectation){0};
    }
    if (kind == MESSAGE_REMOTE)
        return envelope->sender == SHARD_NOBODY ||
               state->records[envelope->sender].standing == STANDING_LOST ||
               replica->callbacks->gateway->receive(replica, envelope);
    if (shards_are_led(replica)) return receive_as_leader(replica, envelope);
    if (kind == MESSAGE_CHALLENGE)
        forward_challenge(replica, envelope);
    else if (kind != MESSAGE_REDIRECT)
        redirect(replica, envelope);
    return true;
}

enum error replica_shard_message(struct replica *replica, struct bytes body,
                                 struct replica_moment moment) {
    replica_begin_event(replica, moment);
    struct wire wire = {.rest = body};
    if (wire_u8(&wire) != MESSAGE_FORMAT) return ERROR_VERSION;
    struct shard_envelope envelope = {.kind = wire_u8(&wire), .sender = SHARD_NOBODY};
    wire_copy(&wire, &envelope.cluster, sizeof(envelope.cluster));
    wire_copy(&wire, &envelope.from, sizeof(envelope.from));
    wire_copy(&wire, &envelope.to, sizeof(envelope.to));
    shard_address_take(&wire, &envelope.reply_to);
    envelope.body = wire.rest;
    if (wire.is_malformed || !meeting_read_nonce(&envelope)) return ERROR_MALFORMED;
    if (replica->state != REPLICA_RUNNING || replica->stopping || replica->is_removed ||
        replica->config.is_witness || replica->config.shards.list_members == NULL)
        return ERROR_NONE;
    shards_note_term(replica);
    return receive(replica, &envelope) ? ERROR_NONE : ERROR_MALFORMED;
}
