/* streams.c: tokens that are added to a stream once each, and the consumers of a group that take
 * them, wait for them, acknowledge them, and claim what others have. In the end each token that was
 * handed out is pending for one consumer, or was acknowledged once; the others stand behind the
 * group's last ID. Some clients only follow the stream: they miss nothing, and nobody who comes
 * back empty-handed has overlooked what was there when he asked.
 *
 * Some tokens are added with IDMP and sent again, which must not add them twice while the stream
 * has their record. Consumers also use CLAIM and XNACK. The commands that delete entries run on a
 * second stream, where the digests of the nodes check them. */
#include "storages/stream/stream.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone.h"
#include "tests/simulator/world.h"

enum { CONSUMERS = 4, WORDS_SIZE = 160, RECENT = 16 };

/* ADD to CLAIM name one token, TAKE to FOLLOW may be given any. */
enum act { CREATE, ADD, ACKNOWLEDGE, RELEASE, CLAIM, TAKE, REPEAT, TAKE_OVER, FOLLOW, CHURN };

/* A token is resent long before its IDMP record expires. But log time can jump while the XADD is on
 * its way, because wrong wall clocks measure the downtime of a whole cluster. */
enum { RESEND_WITHIN_MS = 10000, RECORD_MS = STREAM_IDMP_DURATION * 1000 };

struct token {
    struct stream_id id; /* 0-0: nobody knows */
    bool is_added, is_refused;
    bool is_idempotent;
    struct slot_time first_sent;
    uint32_t resends;
    uint32_t adds_open; /* XADDs that were neither refused nor answered while the record lasted */
    uint32_t repeat;    /* the token that stands for its next entry; 0: none */
    uint32_t given;     /* as a new one */
    uint32_t acknowledged, not_pending;
    uint32_t deliveries;         /* that are known of */
    uint32_t acknowledging_open; /* without an answer, for ever in the end */
    uint32_t claims_open;
};

struct work {
    uint8_t act;
    bool from_end, only_ids, claims;
    uint32_t client, token;
    int64_t timeout_ms;            /* -1: does not wait; 0: for ever */
    uint64_t asked_us, log_ms;     /* when it was asked, by the world's clock and by the log's */
    struct stream_id after, known; /* known: the newest that somebody had been told of */
    struct stream_id first, last;  /* of the answer to FOLLOW */
    uint64_t count;
};

struct streams {
    struct random random; /* decides who asks: other seeds keep their story */
    uint32_t per_mille;
    bool has_group;
    struct work *works;
    uint64_t work_count, work_capacity;
    struct token *tokens;
    uint32_t token_count, token_capacity;
    uint32_t recent[RECENT], recent_count; /* that were given to somebody */
    uint32_t taking_open; /* of what may have been given: those that have no answer */
    uint32_t waiting;     /* with BLOCK, and not gone */
    struct stream_id known, followed[CLIENTS_MAX];
};

void streams_create(struct world *world) {
    struct streams *streams = world->streams = memory_allocate_zeroed(sizeof(*streams));
    random_init(&streams->random, random_mix(world->options->seed ^ 0x5374));
    if (random_below(&streams->random, 10) < 5)
        streams->per_mille = 100 + (uint32_t)random_below(&streams->random, 500);
}

void streams_destroy(struct world *world) {
    memory_release(world->streams->works);
    memory_release(world->streams->tokens);
    memory_release(world->streams);
}

bool streams_are_wanted(struct world *world) {
    return world_chance(world, world->streams->per_mille);
}

bool streams_have_workers(const struct world *world) {
    return world->streams->per_mille > 0;
}

bool streams_are_awaited(const struct world *world) {
    return world->streams->waiting > 0;
}

/* --- asking --------------------------------------------------------------------------------- */

static struct token *new_token(struct streams *streams) {
    if (streams->token_count == streams->token_capacity) {
        streams->token_capacity = streams->token_capacity * 2 + 64;
        streams->tokens =
            memory_resize(streams->tokens, streams->token_capacity * sizeof(*streams->tokens));
    }
    streams->tokens[streams->token_count] = (struct token){0};
    return &streams->tokens[streams->token_count++];
}

/* Whoever has other things to do waits for a short time only. */
static void write_wait(struct world *world, struct work *work, bool is_worker, char block[32]) {
    work->timeout_ms = -1;
    block[0] = 0;
    if (!is_worker && world_chance(world, 500)) return;
    work->timeout_ms = (int64_t)world_between(world, 1, is_worker ? 1500 : 40);
    if (is_worker && world_chance(world, 500)) work->timeout_ms = 0;
    snprintf(block, 32, "BLOCK %lld ", (long long)work->timeout_ms);
    world->streams->waiting++;
}

static void write_follow(struct world *world, struct work *work, const char *block, char *words) {
    const struct streams *streams = world->streams;
    work->after = streams->followed[work->client];
    work->from_end = world_chance(world, 100);
    if (work->from_end) {
        snprintf(words, WORDS_SIZE, "XREAD %sSTREAMS stream $", block);
        return;
    }
    snprintf(words, WORDS_SIZE, "XREAD %sSTREAMS stream %llu-%llu", block,
             (unsigned long long)work->after.ms, (unsigned long long)work->after.sequence);
}

/* What names one token. */
static void write_about(struct world *world, struct work *work, char *words) {
    struct token *token = &world->streams->tokens[work->token];
    unsigned long long ms = token->id.ms, sequence = token->id.sequence;
    char text[HISTORY_TOKEN_SIZE];
    if (work->act == ADD) {
        token->adds_open++;
        (void)history_token(work->token, text);
        if (token->is_idempotent)
            snprintf(words, WORDS_SIZE, "XADD stream %s p%u%s * token %s",
                     work->token % 2 ? "IDMP" : "IDMPAUTO", work->token,
                     work->token % 2 ? " i" : "", text);
        else
            snprintf(words, WORDS_SIZE, "XADD stream * token %s", text);
    } else if (work->act == RELEASE) {
        snprintf(words, WORDS_SIZE, "XNACK stream group FAIL IDS 1 %llu-%llu", ms, sequence);
    } else if (work->act == ACKNOWLEDGE) {
        token->acknowledging_open++;
        snprintf(words, WORDS_SIZE, "XACK stream group %llu-%llu", ms, sequence);
    } else {
        token->claims_open++;
        work->only_ids = world_chance(world, 200);
        snprintf(words, WORDS_SIZE, "XCLAIM stream group c%u %u %llu-%llu%s",
                 work->client % CONSUMERS, (unsigned)world_below(world, 3), ms, sequence,
                 work->only_ids ? " JUSTID" : "");
    }
}

static void write_churn(struct world *world, char *words) {
    static const char *const commands[] = {
        "XGROUP CREATE churn g%u 0 MKSTREAM",
        "XADD churn 1-* a %u",
        "XADD churn ACKED MAXLEN 4 1-* a %u",
        "XREADGROUP GROUP g%u c CLAIM 5 STREAMS churn >",
        "XACKDEL churn g%u ACKED IDS 4 1-0 1-2 1-4 1-6",
        "XDELEX churn DELREF IDS 2 1-%u 1-5",
        "XNACK churn g%u SILENT IDS 3 1-3 1-7 1-1 FORCE",
        "XTRIM churn MAXLEN ~ 1%u DELREF",
        "XCFGSET churn IDMP-MAXSIZE 1%u",
        "XIDMPRECORD churn p i%u 1-3",
    };
    const char *command = commands[world_below(world, COUNT_OF(commands))];
    const char *place = strstr(command, "%u");
    snprintf(words, WORDS_SIZE, "%.*s%u%s", (int)(place - command), command,
             (unsigned)world_below(world, 2), place + 2);
}

static void write_words(struct world *world, struct work *work, bool is_worker, char *words) {
    unsigned consumer = work->client % CONSUMERS;
    char block[32];
    switch ((enum act)work->act) {
    case CREATE:
        snprintf(words, WORDS_SIZE, "XGROUP CREATE stream group 0 MKSTREAM");
        return;
    case ADD:
    case ACKNOWLEDGE:
    case RELEASE:
    case CLAIM:
        write_about(world, work, words);
        return;
    case TAKE:
        write_wait(world, work, is_worker, block);
        snprintf(words, WORDS_SIZE, "XREADGROUP GROUP group c%u COUNT %u %s%sSTREAMS stream >",
                 consumer, (unsigned)world_between(world, 1, 3), block,
                 work->claims ? "CLAIM 200 " : "");
        return;
    case CHURN:
        write_churn(world, words);
        return;
    case REPEAT:
        snprintf(words, WORDS_SIZE, "XREADGROUP GROUP group c%u COUNT 3 STREAMS stream 0",
                 consumer);
        return;
    case TAKE_OVER:
        snprintf(words, WORDS_SIZE, "XAUTOCLAIM stream group c%u %u 0 COUNT 3", consumer,
                 (unsigned)world_below(world, 50));
        return;
    case FOLLOW:
        write_wait(world, work, is_worker, block);
        write_follow(world, work, block, words);
        return;
    }
}

static struct slot_time stream_time(const struct world *world) {
    if (world->coordinator == NULL) return (struct slot_time){world->log_ms, world->log_ms};
    return ownership_slot_time(world, key_slot(BYTES("stream")));
}

/* A standalone client's time-out runs in whichever shard has the slot. */
static struct slot_time time_of(const struct world *world, uint32_t client) {
    if (standalone_has_client(world, client)) return stream_time(world);
    return (struct slot_time){world->log_ms, world->log_ms};
}

/* A new token, or a recent idempotent one again, whatever became of the first attempt. */
static uint32_t token_to_add(struct world *world) {
    struct streams *streams = world->streams;
    if (streams->token_count > 0 && world_chance(world, 300)) {
        struct token *last = &streams->tokens[streams->token_count - 1];
        uint64_t age_ms = stream_time(world).high_ms - last->first_sent.high_ms;
        if (last->is_idempotent && age_ms < RESEND_WITHIN_MS) {
            last->resends++;
            return streams->token_count - 1;
        }
    }
    struct token *token = new_token(streams);
    token->is_idempotent = world_chance(world, 300);
    token->first_sent = stream_time(world);
    return streams->token_count - 1;
}

static uint64_t ask(struct world *world, uint32_t client, enum act act, bool is_worker,
                    struct buffer *out) {
    struct streams *streams = world->streams;
    char words[WORDS_SIZE];
    if (streams->work_count == streams->work_capacity) {
        streams->work_capacity = streams->work_capacity * 2 + 64;
        streams->works =
            memory_resize(streams->works, streams->work_capacity * sizeof(*streams->works));
    }
    struct work *work = &streams->works[streams->work_count];
    *work = (struct work){.act = (uint8_t)act,
                          .client = client,
                          .timeout_ms = -1,
                          .asked_us = world->now_us,
                          .log_ms = time_of(world, client).low_ms,
                          .known = streams->known};
    if (act == ADD) {
        work->token = token_to_add(world);
    } else if (act == TAKE) {
        work->claims = world_chance(world, 200);
    } else if (act == ACKNOWLEDGE || act == RELEASE || act == CLAIM) {
        uint32_t count = streams->recent_count < RECENT ? streams->recent_count : RECENT;
        work->token = streams->recent[world_below(world, count)];
    }
    streams->taking_open += act == TAKE || act == REPEAT || act == TAKE_OVER;
    write_words(world, work, is_worker, words);
    dialogue_write(out, words);
    world->result->figures.operations++;
    return streams->work_count++;
}

uint64_t streams_ask_add(struct world *world, uint32_t client, struct buffer *out) {
    return ask(world, client, ADD, false, out);
}

uint64_t streams_ask(struct world *world, uint32_t client, bool is_worker, struct buffer *out) {
    static const uint8_t usual[] = {ADD,    ADD,     ADD,   ADD,   ACKNOWLEDGE, ACKNOWLEDGE,
                                    TAKE,   TAKE,    TAKE,  CLAIM, REPEAT,      TAKE_OVER,
                                    FOLLOW, RELEASE, CHURN, CHURN},
                         workers[] = {ACKNOWLEDGE, CLAIM, TAKE, TAKE, TAKE, FOLLOW, FOLLOW, FOLLOW};
    const struct streams *streams = world->streams;
    uint8_t act = is_worker ? workers[world_below(world, COUNT_OF(workers))]
                            : usual[world_below(world, COUNT_OF(usual))];
    if (!streams->has_group && world_chance(world, 500)) act = CREATE;
    if ((act == ACKNOWLEDGE || act == RELEASE || act == CLAIM) && streams->recent_count == 0)
        act = TAKE;
    return ask(world, client, act, is_worker, out);
}

/* --- answers -------------------------------------------------------------------------------- */

static bool read_id(struct bytes text, struct stream_id *id) {
    char digits[48] = {0}, *end;
    if (text.size == 0 || text.size >= sizeof(digits)) return false;
    memcpy(digits, text.data, text.size);
    id->ms = strtoull(digits, &end, 10);
    if (*end != '-') return false;
    id->sequence = strtoull(end + 1, &end, 10);
    return *end == 0;
}

/* How many IDMP records of the token can have expired by now, one after the other. */
static uint64_t expired_records(const struct world *world, const struct token *token) {
    uint64_t now_ms = stream_time(world).high_ms, sent_ms = token->first_sent.low_ms;
    return now_ms > sent_ms ? (now_ms - sent_ms) / RECORD_MS : 0;
}

/* The token for an entry that has this ID and the value of token `number`. Each further entry needs
 * an expired record and an XADD that may have run after that, and is then checked as a token of its
 * own. NULL: the entry is a duplicate. Invalidates pointers to tokens. */
static struct token *token_with_id(struct world *world, uint32_t number, struct stream_id id) {
    struct streams *streams = world->streams;
    const struct token first = streams->tokens[number];
    uint32_t entries = 0;
    while (streams->tokens[number].id.ms != 0 && !stream_id_equal(streams->tokens[number].id, id)) {
        entries++;
        if (streams->tokens[number].repeat == 0) {
            bool may_repeat = entries <= first.resends && entries <= first.adds_open &&
                              entries <= expired_records(world, &first);
            if (!may_repeat) return NULL;
            streams->tokens[number].repeat = streams->token_count;
            (void)new_token(streams);
        }
        number = streams->tokens[number].repeat;
    }
    streams->tokens[number].id = id;
    if (stream_id_compare(id, streams->known) > 0) streams->known = id;
    return &streams->tokens[number];
}

/* The token of an entry, as an array of its ID and its pairs; NULL: it is none of ours. */
static struct token *token_of(struct world *world, const struct reply_value *entry) {
    struct stream_id id;
    if (entry->type != REPLY_ARRAY || entry->count < 2 || entry->elements[1].count != 2 ||
        !read_id(entry->elements[0].text, &id))
        return NULL;
    int64_t number = history_token_of(entry->elements[1].elements[1].text);
    if (number < 0 || number >= world->streams->token_count) return NULL;
    return token_with_id(world, (uint32_t)number, id);
}

static void note_recent(struct streams *streams, const struct token *token) {
    streams->recent[streams->recent_count++ % RECENT] = (uint32_t)(token - streams->tokens);
}

static bool take_entries(struct world *world, const struct work *work,
                         const struct reply_value *entries) {
    struct streams *streams = world->streams;
    if (entries->type != REPLY_ARRAY) return false;
    for (size_t i = 0; i < entries->count; i++) {
        const struct reply_value *entry = &entries->elements[i];
        struct token *token = token_of(world, entry);
        if (token == NULL) return false;
        token->deliveries++;
        if (entry->count != (work->claims ? 4 : 2)) return false;
        token->given += work->act == TAKE && (!work->claims || entry->elements[3].integer == 0);
        note_recent(streams, token);
    }
    if (work->act == TAKE)
        world->result->figures.entries_taken += entries->count;
    else
        world->result->figures.entries_claimed += entries->count;
    return work->act != TAKE || entries->count > 0;
}

/* What XREAD and XREADGROUP answer for the one stream; NULL: nothing like it. */
static const struct reply_value *entries_of(const struct reply_value *value) {
    bool fits = value->type == REPLY_ARRAY && value->count == 1 && value->elements[0].count == 2 &&
                bytes_equal(value->elements[0].elements[0].text, BYTES("stream"));
    return fits ? &value->elements[0].elements[1] : NULL;
}

/* XREADGROUP ends by the log's time. */
static bool log_went_on(const struct world *world, const struct work *work) {
    if (work->timeout_ms <= 0) return work->timeout_ms < 0;
    return time_of(world, work->client).high_ms - work->log_ms >= (uint64_t)work->timeout_ms;
}

/* XREAD ends by the clock of its node, which may be some per cent fast. Through a gateway or the
 * agent, it waits in the log. */
static bool waited_long_enough(const struct world *world, const struct work *work) {
    if (work->timeout_ms <= 0) return work->timeout_ms < 0;
    bool is_logged =
        standalone_has_client(world, work->client) || clients_node_of(world, work->client) == 0;
    if (is_logged && log_went_on(world, work)) return true;
    return (world->now_us - work->asked_us) * 110 / 100 >= (uint64_t)work->timeout_ms * 1000;
}

static bool take_followed(struct world *world, struct work *work, const struct reply_value *value) {
    struct streams *streams = world->streams;
    if (dialogue_is_null(value))
        return waited_long_enough(world, work) &&
               (work->from_end || stream_id_compare(work->known, work->after) <= 0);
    const struct reply_value *entries = entries_of(value);
    if (entries == NULL || entries->count == 0) return false;
    for (size_t i = 0; i < entries->count; i++)
        if (token_of(world, &entries->elements[i]) == NULL) return false;
    work->count = entries->count;
    (void)read_id(entries->elements[0].elements[0].text, &work->first);
    (void)read_id(entries->elements[entries->count - 1].elements[0].text, &work->last);
    if (stream_id_compare(work->last, streams->followed[work->client]) > 0)
        streams->followed[work->client] = work->last;
    world->result->figures.entries_followed += entries->count;
    return work->from_end ? stream_id_compare(work->first, work->known) > 0
                          : stream_id_compare(work->last, work->known) >= 0;
}

static bool take_claimed(struct world *world, struct work *work, const struct reply_value *value) {
    struct token *token = &world->streams->tokens[work->token];
    token->claims_open--;
    if (value->type != REPLY_ARRAY || value->count > 1) return false;
    if (!work->only_ids || value->count == 0) return take_entries(world, work, value);
    struct stream_id id;
    return read_id(value->elements[0].text, &id) && stream_id_equal(id, token->id);
}

static bool take_acknowledged(struct world *world, struct token *token,
                              const struct reply_value *value) {
    token->acknowledging_open--;
    token->acknowledged += value->integer == 1;
    token->not_pending += value->integer == 0;
    world->result->figures.entries_acknowledged += value->integer == 1;
    return value->type == REPLY_INTEGER && value->integer <= 1;
}

static bool take_added(struct world *world, uint32_t number, const struct reply_value *value) {
    struct stream_id id;
    if (value->type != REPLY_BULK || !read_id(value->text, &id)) return false;
    struct token *first = &world->streams->tokens[number];
    if (expired_records(world, first) == 0) first->adds_open--;
    struct token *token = token_with_id(world, number, id);
    if (token == NULL) return false;
    token->is_added = true;
    return true;
}

/* The level may not be reached yet, or the group not be there. */
static bool is_refused(const struct reply_value *value) {
    return dialogue_certainly_not(value) || dialogue_is_error(value, "ERR 'x") ||
           dialogue_is_error(value, "NOGROUP");
}

/* Below level 9, a new option gets the error of Redis 7.0. */
static bool lacks_option(const struct streams *streams, const struct work *work,
                         const struct reply_value *value) {
    if (work->act == ADD && streams->tokens[work->token].is_idempotent)
        return dialogue_is_error(value, "ERR Invalid stream ID");
    return work->claims && dialogue_is_error(value, "ERR syntax error");
}

static void note_refused(struct streams *streams, const struct work *work) {
    struct token *token = &streams->tokens[work->token];
    if (work->act == ADD) token->is_refused = true;
    if (work->act == ADD) token->adds_open--;
    if (work->act == ACKNOWLEDGE) token->acknowledging_open--;
    if (work->act == CLAIM) token->claims_open--;
}

static bool take_read(struct world *world, const struct work *work,
                      const struct reply_value *value) {
    if (work->act == TAKE && dialogue_is_null(value)) return log_went_on(world, work);
    const struct reply_value *entries = entries_of(value);
    return entries != NULL && take_entries(world, work, entries);
}

bool streams_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct streams *streams = world->streams;
    struct work *work = &streams->works[number];
    if (work->timeout_ms >= 0) streams->waiting--;
    /* Who is unblocked so may have been given something: it stays pending. */
    if (dialogue_is_error(value, "UNBLOCKED")) return work->timeout_ms >= 0;
    streams->taking_open -= work->act == TAKE || work->act == REPEAT || work->act == TAKE_OVER;
    if (is_refused(value) || lacks_option(streams, work, value)) {
        note_refused(streams, work);
        return true;
    }
    switch ((enum act)work->act) {
    case CREATE:
        streams->has_group = true;
        return dialogue_is_status(value, "OK") || dialogue_is_error(value, "BUSYGROUP");
    case ADD:
        return take_added(world, work->token, value);
    case ACKNOWLEDGE:
        return take_acknowledged(world, &streams->tokens[work->token], value);
    case RELEASE:
        return value->type == REPLY_INTEGER && value->integer <= 1;
    case CHURN:
        return true;
    case CLAIM:
        return take_claimed(world, work, value);
    case TAKE_OVER:
        return value->type == REPLY_ARRAY && value->count == 3 && value->elements[2].count == 0 &&
               take_entries(world, work, &value->elements[1]);
    case TAKE:
    case REPEAT:
        return take_read(world, work, value);
    case FOLLOW:
        return take_followed(world, work, value);
    }
    return false;
}

/* What was done of it nobody will know. */
void streams_lost(struct world *world, uint64_t number) {
    if (world->streams->works[number].timeout_ms >= 0) world->streams->waiting--;
}

/* --- the verdict ---------------------------------------------------------------------------- */

struct found {
    uint32_t there, pending, place; /* place: from 1 on, in the order of IDs */
    uint32_t consumers;             /* in whose own lists it stands */
    uint64_t deliveries;
};

static uint32_t find_id(const struct streams *streams, const struct found *found,
                        struct stream_id id) {
    for (uint32_t i = 0; i < streams->token_count; i++)
        if (found[i].there > 0 && stream_id_equal(streams->tokens[i].id, id)) return i;
    return UINT32_MAX;
}

static void find_entries(struct world *world, struct found *found) {
    struct buffer text = {0};
    struct reply_value *entries = world_look(world, "xrange stream - +", &text);
    for (size_t i = 0; i < entries->count; i++) {
        const struct token *token = token_of(world, &entries->elements[i]);
        if (token == NULL) {
            world_violation(world, "the stream has an entry twice, or one that nobody added");
            break;
        }
        struct found *entry = &found[token - world->streams->tokens];
        entry->there++;
        entry->place = (uint32_t)i + 1;
    }
    reply_value_destroy(entries);
    buffer_clear(&text);
}

/* By the group's list, or by that of one consumer. */
static void find_pending(struct world *world, struct found *found, const char *consumer) {
    char words[WORDS_SIZE];
    snprintf(words, sizeof(words), "xpending stream group - + 1000000%s", consumer);
    struct buffer text = {0};
    struct reply_value *pending = world_look(world, words, &text);
    for (size_t i = 0; i < pending->count; i++) {
        const struct reply_value *entry = &pending->elements[i];
        struct stream_id id = {0};
        (void)read_id(entry->elements[0].text, &id);
        uint32_t token = find_id(world->streams, found, id);
        if (token == UINT32_MAX) {
            world_violation(world, "%llu-%llu is pending, and not in the stream",
                            (unsigned long long)id.ms, (unsigned long long)id.sequence);
            break;
        }
        bool is_released = entry->elements[1].text.size == 0; /* counts as one more consumer */
        found[token].consumers += consumer[0] != 0 || is_released;
        found[token].pending += consumer[0] == 0;
        found[token].deliveries = (uint64_t)entry->elements[3].integer;
    }
    reply_value_destroy(pending);
    buffer_clear(&text);
}

/* What is wrong with a token; NULL: nothing. */
static const char *complaint_of(const struct streams *streams, const struct token *token,
                                const struct found *found, bool was_given) {
    if (found->there != 1) {
        if (found->there > 1) return "is there more than once";
        if (token->is_added) return "was added, and is lost";
        return token->given > 0 ? "was given to somebody, and is not there" : NULL;
    }
    if (token->is_refused && token->resends == 0) return "was refused, and is there";
    if (!was_given) {
        bool has_past = token->deliveries + token->acknowledged + found->pending > 0;
        return has_past ? "was given to somebody, and counts as new" : NULL;
    }
    uint32_t most = token->deliveries + token->claims_open + streams->taking_open;
    if (token->given > 1) return "was given as a new one more than once";
    if (token->acknowledged > 1) return "was acknowledged more than once";
    if (found->pending != found->consumers) return "is not pending for exactly one consumer";
    if (found->pending == 0)
        return token->acknowledged + token->acknowledging_open == 0
                   ? "is neither pending nor acknowledged"
                   : NULL;
    if (token->acknowledged > 0) return "was acknowledged, and is pending";
    if (token->not_pending > 0) return "could not be acknowledged, and is pending";
    if (found->deliveries < token->deliveries) return "was delivered more often than it says";
    return found->deliveries > most ? "was delivered less often than it says" : NULL;
}

/* `lag`: how many are to come for the group; -1: there is none. */
static void judge_tokens(struct world *world, const struct found *found, struct stream_id last,
                         int64_t lag) {
    const struct streams *streams = world->streams;
    int64_t behind = 0;
    for (uint32_t i = 0; i < streams->token_count; i++) {
        const struct token *token = &streams->tokens[i];
        bool was_given = found[i].there > 0 && stream_id_compare(token->id, last) <= 0;
        behind += found[i].there > 0 && !was_given;
        const char *complaint = complaint_of(streams, token, &found[i], was_given);
        if (complaint == NULL) continue;
        world_violation(world, "token %u of the stream (%llu-%llu) %s", i,
                        (unsigned long long)token->id.ms, (unsigned long long)token->id.sequence,
                        complaint);
        return;
    }
    if (lag >= 0 && behind != lag)
        world_violation(world, "%lld entries are to come for the group, which says %lld",
                        (long long)behind, (long long)lag);
}

/* Whoever follows the stream gets what comes next, and all of it. */
static void judge_followers(struct world *world, const struct found *found) {
    const struct streams *streams = world->streams;
    for (uint64_t i = 0; i < streams->work_count; i++) {
        const struct work *work = &streams->works[i];
        if (work->count == 0) continue;
        uint32_t first = find_id(streams, found, work->first);
        uint32_t last = find_id(streams, found, work->last);
        uint32_t after = find_id(streams, found, work->after);
        uint32_t before = work->after.ms == 0 || after == UINT32_MAX ? 0 : found[after].place;
        bool fits = first != UINT32_MAX && last != UINT32_MAX &&
                    found[last].place - found[first].place + 1 == work->count &&
                    (work->from_end || found[first].place == before + 1);
        if (fits) continue;
        world_violation(world, "c%u followed the stream, and missed something", work->client);
        return;
    }
}

void streams_judge(struct world *world) {
    const struct streams *streams = world->streams;
    if (streams->token_count == 0) return;
    /* Reading the stream can reveal repeats, but every token needs an XADD of its own. */
    struct found *found = memory_allocate_zeroed(streams->work_count * sizeof(*found));
    struct stream_id last = {0};
    int64_t lag = -1;
    struct buffer text = {0};
    find_entries(world, found);
    struct reply_value *groups = world_look(world, "xinfo groups stream", &text);
    if (groups->type == REPLY_ARRAY && groups->count == 1) {
        const struct reply_value *group = &groups->elements[0];
        (void)read_id(group->elements[7].text, &last);
        lag = group->elements[11].integer;
        find_pending(world, found, "");
        for (unsigned i = 0; i < CONSUMERS; i++) {
            char name[8];
            snprintf(name, sizeof(name), " c%u", i);
            find_pending(world, found, name);
        }
    } else if (streams->has_group) {
        world_violation(world, "the stream has lost its group");
    }
    judge_tokens(world, found, last, lag);
    judge_followers(world, found);
    reply_value_destroy(groups);
    buffer_clear(&text);
    memory_release(found);
}
