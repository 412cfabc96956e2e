/* resync.c: see resync.h. */
#include "src/replica/psync/resync.h"

#include "storages/core/rdb/rdb_format.h"

enum { RENEWAL_MAX_MS = 60 * 1000 };

struct resync_request resync_request_of(struct bytes id, int64_t next) {
    struct resync_request request = {.has_position = !bytes_equal(id, BYTES("?")),
                                     .offset = UINT64_MAX};
    if (id.size != EFFECTS_ID_SIZE || next < 1) return request;
    for (size_t i = 0; i < id.size; i++)
        request.id[i] = byte_lower(id.data[i]);
    request.offset = (uint64_t)next - 1;
    return request;
}

bool resync_can_continue(struct storages *storages, const struct resync_request *request,
                         unsigned supported) {
    const struct effects_state *state = storages_effects_state(storages);
    if (!state->is_on || !request->has_position) return false;
    return effects_continue_from(state, bytes_of(request->id, EFFECTS_ID_SIZE), request->offset) &&
           backlog_reaches(effects_backlog(storages_effects(storages)), request->offset) &&
           resync_unsupported_effects(state, request->offset, supported) == NULL;
}

const char *resync_unsupported_effects(const struct effects_state *state, uint64_t offset,
                                       unsigned supported) {
    unsigned missing = effects_needs_after(state, offset) & ~supported;
    return missing == 0 ? NULL : effects_need_text((enum effects_need)__builtin_ctz(missing));
}

const char *resync_unsupported_file(unsigned rdb_version, unsigned supported) {
    bool is_supported = rdb_version < RDB_VERSION_FIELD_EXPIRY ||
                        (supported & 1U << EFFECTS_NEED_FIELD_EXPIRY) != 0;
    return is_supported ? NULL : effects_need_text(EFFECTS_NEED_FIELD_EXPIRY);
}

/* Longer periods than a century count as a century, so that sums of times cannot overflow. */
static int64_t milliseconds_of(int64_t seconds) {
    const int64_t century_s = 100LL * 365 * 24 * 3600;
    return (seconds < century_s ? seconds : century_s) * 1000;
}

struct effects_timing resync_timing(int64_t backlog_ttl_s, int64_t ping_period_s) {
    int64_t ttl_ms = milliseconds_of(backlog_ttl_s);
    int64_t renewal_ms = ttl_ms / 2 < RENEWAL_MAX_MS ? ttl_ms / 2 : RENEWAL_MAX_MS;
    return (struct effects_timing){.ttl_ms = ttl_ms + renewal_ms,
                                   .ping_ms = milliseconds_of(ping_period_s)};
}

bool resync_needs_renewal(const struct effects_state *state, int64_t backlog_ttl_s,
                          int64_t ping_period_s, int64_t now_ms) {
    if (!state->is_on) return false;
    if (state->ping_ms > milliseconds_of(ping_period_s)) return true;
    if (backlog_ttl_s == 0) return state->until_ms != INT64_MAX;
    return state->until_ms < now_ms + milliseconds_of(backlog_ttl_s);
}
