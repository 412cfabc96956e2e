/* link_handshake.c: a replication connection from its first byte to the file or the stream. */
#include "base/number.h"
#include "src/replica/psync/replconf.h"
#include "src/replica/source/source_link_internal.h"
#include "storages/core/effects/effects.h"

static bool contains(struct bytes text, struct bytes part, size_t *position) {
    for (*position = 0; *position + part.size <= text.size; (*position)++)
        if (bytes_equal(bytes_slice(text, *position, part.size), part)) return true;
    return false;
}

static bool starts_with(struct bytes text, struct bytes prefix) {
    return bytes_equal(bytes_slice(text, 0, prefix.size), prefix);
}

static void send_greeting(struct source_link *link, const struct bytes *args, uint32_t count) {
    source_link_send(link, SOURCE_REPLICATION, args, count);
    link->session.replies_left++;
}

static void send_option(struct source_link *link, const char *name, struct bytes value) {
    send_greeting(link, (struct bytes[]){BYTES("REPLCONF"), bytes_of_text(name), value}, 3);
}

void source_link_connect(struct source_link *link) {
    const struct source_settings *settings = link->settings;
    struct link_session *session = &link->session;
    char port[NUMBER_TEXT_MAX];
    session->has_sent_auth = source_link_open(link, SOURCE_REPLICATION);
    session->step = LINK_GREETING;
    session->replies_left = session->has_sent_auth;
    session->replies_seen = 0;
    send_greeting(link, &BYTES("PING"), 1);
    send_option(link, "listening-port",
                bytes_of(port, number_print_u64(port, settings->announced_port)));
    if (settings->announced_host.size > 0)
        send_option(link, "ip-address", settings->announced_host);
    send_option(link, "capa", BYTES("eof"));
    struct bytes capabilities[] = {BYTES("REPLCONF"),
                                   BYTES("capa"),
                                   BYTES("psync2"),
                                   BYTES("capa"),
                                   BYTES(REPLCONF_CAPA_MODULES),
                                   BYTES("capa"),
                                   BYTES(REPLCONF_CAPA_SEARCH),
                                   BYTES("capa"),
                                   BYTES(REPLCONF_CAPA_TIME_SERIES),
                                   BYTES("capa"),
                                   BYTES(REPLCONF_CAPA_VECTOR_SETS)};
    send_greeting(link, capabilities, COUNT_OF(capabilities));
    /* Without this, Valkey 9 refuses a full sync if a hash field has an expiry. */
    send_option(link, "version", BYTES("9.0.0"));
}

static void send_psync(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    char offset[NUMBER_TEXT_MAX];
    struct bytes args[] = {BYTES("PSYNC"), BYTES("?"), BYTES("-1"), BYTES("FAILOVER")};
    if (source->id[0] != '\0') {
        args[1] = bytes_of_text(source->id);
        args[2] = bytes_of(offset, number_print_u64(offset, source->offset + 1));
    }
    session->sync_offset = source->offset;
    session->has_sent_failover =
        source->phase == SOURCE_HANDING_OVER && !session->is_source_a_master;
    session->may_have_been_promoted = session->may_be_promoted;
    session->may_be_promoted |= session->has_sent_failover;
    session->step = LINK_PSYNC;
    source_link_send(link, SOURCE_REPLICATION, args, session->has_sent_failover ? 4 : 3);
}

/* As in Redis, errors of REPLCONF are ignored, and so is a PING that the ACL forbids. */
static void take_greeting_reply(struct source_link *link, struct bytes line) {
    struct link_session *session = &link->session;
    bool is_of_auth = session->has_sent_auth && session->replies_seen == 0;
    bool is_of_ping = session->replies_seen == (session->has_sent_auth ? 1 : 0);
    bool is_error = line.data[0] == '-';
    size_t echo;
    session->replies_seen++;
    if (!is_error && line.data[0] != '+') {
        source_link_fail_with_reply(link, "the source does not speak the Redis protocol", line);
    } else if (is_error && is_of_auth) {
        /* The error for an unknown command would repeat the password. */
        if (contains(line, BYTES(", with args"), &echo)) line.size = echo;
        source_link_fail_with_reply(link, "authentication failed (check masterauth and masteruser)",
                                    line);
    } else if (is_of_ping && starts_with(line, BYTES("-NOAUTH"))) {
        source_link_fail_with_reply(link, "the source requires a password (set masterauth)", line);
    } else if (is_of_ping && is_error && !starts_with(line, BYTES("-NOPERM"))) {
        source_link_fail_with_reply(link, "the source is not available", line);
    } else if (--session->replies_left == 0) {
        send_psync(link);
    }
}

/* --- the reply to PSYNC ----------------------------------------------------------------------- */

bool source_link_is_own_id(const struct source_link *link, struct bytes id) {
    const struct effects_state *effects = storages_effects_state(link->replica->storages);
    return link_source(link)->phase == SOURCE_TAKING_OVER && effects->is_on &&
           bytes_equal(id, bytes_of_text(effects->id));
}

static void take_failover_refusal(struct source_link *link, struct bytes line) {
    size_t position;
    if (contains(line, BYTES("can't be sent to a master"), &position)) {
        link->session.is_source_a_master = true; /* An earlier attempt has succeeded. */
        send_psync(link);
        return;
    }
    /* Only this error comes after Redis has checked that it is still a replica. After any other,
     * an earlier attempt may have promoted it. */
    link->session.may_be_promoted = link->session.may_have_been_promoted &&
                                    !contains(line, BYTES("replid must match"), &position);
    source_link_fail_with_reply(link, "the failover was refused", line);
}

static void take_continue(struct source_link *link) {
    struct link_session *session = &link->session;
    source_link_propose(link, (struct source_entry){.step = SOURCE_LINK,
                                                    .from = session->sync_offset,
                                                    .data = bytes_of_text(session->id)});
    session->start_index = link->proposed_index;
    source_link_begin_stream(link);
}

/* A source that needs a full sync, and has another history, may have restarted without its data. */
static void take_full_resync(struct source_link *link, uint64_t offset) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    bool has_our_data = strcmp(session->id, source->id) == 0 && offset >= source->offset;
    /* FAILOVER FORCE accepts the data of the replica that it promotes, and of no other master. */
    bool is_intended = source->phase != SOURCE_HANDING_OVER || session->has_sent_failover;
    bool is_wanted = source->id[0] == '\0' || (source->may_replace && is_intended);
    if (source->phase == SOURCE_ENDING && has_our_data) {
        source_link_stop(
            link, SOURCE_STOP_RESUMABLE,
            BYTES("the source's backlog no longer has the writes that this cluster lacks"));
    } else if (source->phase == SOURCE_ENDING) {
        source_link_end(link, (struct bytes){0});
    } else if (!has_our_data && !is_wanted) {
        source_link_stop(
            link, SOURCE_STOP_ONLY_COPY,
            BYTES("the source has another history and may have restarted without its data: "
                  "keep this copy with REPLICAOF NO ONE FORCE, or replace it with REPLICAOF "
                  "host port DISCARD"));
    } else {
        session->sync_offset = offset;
        session->step = LINK_FILE_HEADER;
    }
}

static void take_psync_reply(struct source_link *link, struct bytes line) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    struct source_psync_reply reply;
    if (line.data[0] == '-' && session->has_sent_failover) {
        take_failover_refusal(link, line);
    } else if (line.data[0] == '-') {
        source_link_fail_with_reply(link, "the source refused PSYNC", line);
    } else if (!source_parse_psync_reply(line, &reply) ||
               (!reply.is_full && source->id[0] == '\0')) {
        source_link_fail_with_reply(link, "unexpected reply to PSYNC", line);
    } else if (source_link_is_own_id(link, reply.id)) {
        source_link_end(link, (struct bytes){0}); /* The source is this cluster's replica. */
    } else {
        memcpy(session->id, reply.id.size > 0 ? reply.id.data : source->id, SOURCE_ID_SIZE);
        if (reply.is_full)
            take_full_resync(link, reply.offset);
        else
            take_continue(link);
    }
}

/* The old data is served until the file begins, which may take the source a while. */
static void take_file_header(struct source_link *link, struct bytes line) {
    struct link_session *session = &link->session;
    if (!source_parse_file_header(line, &session->file)) {
        source_link_fail_with_reply(link, "the source did not send its RDB file", line);
        return;
    }
    source_link_propose(link, (struct source_entry){.step = SOURCE_BEGIN,
                                                    .from = session->sync_offset,
                                                    .to = session->file.size,
                                                    .data = bytes_of_text(session->id)});
    session->start_index = link->proposed_index;
    session->snapshot_was_needed = link->replica->snapshots.is_needed;
    session->step = LINK_FILE;
}

void source_link_take_reply(struct source_link *link, struct bytes line) {
    CHECK(line.size > 0);
    if (link->session.step == LINK_GREETING)
        take_greeting_reply(link, line);
    else if (link->session.step == LINK_PSYNC)
        take_psync_reply(link, line);
    else
        take_file_header(link, line);
}
