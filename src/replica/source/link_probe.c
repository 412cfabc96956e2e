/* link_probe.c: reads the source's replication ID and offset from INFO, on a second connection.
 *
 * The stream does not show how far the source is ahead. The probe provides the lag, the offset at
 * which REPLICAOF NO ONE ends, and a proof that a takeover has succeeded. Following works without
 * it, so its failures are not reported. */
#include "src/replica/source/source_link_internal.h"

enum {
    PERIOD_US = 1000 * 1000,
    TAKEOVER_PERIOD_US = 100 * 1000,
    TIMEOUT_US = 5 * 1000 * 1000,
    STUCK_FAILOVER_OUTCOMES = 3,
};

static void note_outcome(struct source_link *link, const struct source_info *info) {
    struct source_probe *probe = &link->session.probe;
    probe->awaits_auth = probe->awaits_info = false;
    probe->outcomes = probe->requests;
    probe->offset = info->offset;
    probe->failover_outcomes = info->is_failing_over ? probe->failover_outcomes + 1 : 0;
    memset(probe->id, 0, sizeof(probe->id));
    if (info->id.size == 0)
        source_link_close(link, SOURCE_PROBE);
    else
        memcpy(probe->id, info->id.data, SOURCE_ID_SIZE);
}

static void read_reply(struct source_link *link) {
    struct source_probe *probe = &link->session.probe;
    const struct source_connection *connection = &link->connections[SOURCE_PROBE];
    struct bytes input = source_link_input(link, SOURCE_PROBE), line;
    struct source_info info = {0};
    enum source_parse status = probe->awaits_auth ? source_take_line(&input, &line) : SOURCE_PARSED;
    if (status == SOURCE_PARSED) {
        probe->awaits_auth = false; /* If AUTH has failed, INFO fails too. */
        status = source_take_info(&input, &info);
    }
    bool has_failed =
        connection->failure.size > 0 || link_now_us(link) - probe->asked_us >= TIMEOUT_US;
    if (status == SOURCE_PARSED) probe->is_refused = info.id.size == 0 && !info.is_busy;
    if (status != SOURCE_NEED_MORE || has_failed) note_outcome(link, &info);
    if (connection->number != 0) source_link_keep_input(link, SOURCE_PROBE, input);
}

static bool is_due(const struct source_link *link) {
    const struct link_session *session = &link->session;
    uint64_t waited_us = link_now_us(link) - session->probe.asked_us;
    if (session->phase == SOURCE_ENDING)
        return session->probe.requests == session->probe.requests_before_phase;
    if (session->probe.is_refused) return false;
    if (session->phase == SOURCE_TAKING_OVER) return waited_us >= TAKEOVER_PERIOD_US;
    return session->step >= LINK_FILE && waited_us >= PERIOD_US;
}

void source_link_tend_probe(struct source_link *link) {
    struct source_probe *probe = &link->session.probe;
    const struct source_connection *connection = &link->connections[SOURCE_PROBE];
    if (probe->awaits_info) read_reply(link);
    if (probe->awaits_info) return;
    if (connection->failure.size > 0 || source_link_input(link, SOURCE_PROBE).size > 0)
        source_link_close(link, SOURCE_PROBE);
    if (!is_due(link)) return;
    if (connection->number == 0) probe->awaits_auth = source_link_open(link, SOURCE_PROBE);
    source_link_send(link, SOURCE_PROBE, (struct bytes[]){BYTES("INFO"), BYTES("replication")}, 2);
    probe->awaits_info = true;
    probe->requests++;
    probe->asked_us = link_now_us(link);
}

bool source_link_sees_stuck_failover(const struct source_link *link) {
    return link->session.phase == SOURCE_STREAMING &&
           link->session.probe.failover_outcomes >= STUCK_FAILOVER_OUTCOMES;
}

uint64_t source_link_source_offset(const struct source_link *link, uint64_t offset) {
    const struct source_probe *probe = &link->session.probe;
    bool is_ahead = probe->offset > offset && strcmp(probe->id, link->session.id) == 0;
    return is_ahead ? probe->offset : offset;
}
