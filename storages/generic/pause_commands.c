/* pause_commands.c: CLIENT PAUSE and UNPAUSE: what they do to the state. They are independent of
 * the pause that a cut imposes (cut_state.h). */
#include "base/number.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/structures/pause.h"

/* A pause under way gets neither shorter nor weaker. */
static void extend(struct pause *pause, int64_t until_ms, uint8_t mode) {
    bool is_on = pause->mode != PAUSE_NONE;
    if (!is_on || until_ms > pause->until_ms) pause->until_ms = until_ms;
    if (mode > pause->mode) pause->mode = mode;
    pause->count++;
}

void pause_run(struct command_call *call) {
    int64_t span_ms;
    uint8_t mode = PAUSE_ALL;
    if (call->count > 4) {
        command_refuse_arguments(call);
        return;
    }
    if (call->count == 4 && command_option(call, 3, "write")) {
        mode = PAUSE_WRITE;
    } else if (call->count == 4 && !command_option(call, 3, "all")) {
        reply_error(call->reply, "ERR CLIENT PAUSE mode must be WRITE or ALL");
        return;
    }
    if (!number_parse_i64(call->args[2], &span_ms)) {
        reply_error(call->reply, "ERR timeout is not an integer or out of range");
        return;
    }
    if (span_ms < 0) {
        reply_error(call->reply, "ERR timeout is negative");
        return;
    }
    struct storages *storages = call->storages;
    struct pause pause = cut_client_pause(storages->cuts, &storages->pause);
    /* An end beyond 64 bits is in the past for Redis: nothing is paused. */
    if (span_ms <= INT64_MAX - storages->now_ms) extend(&pause, storages->now_ms + span_ms, mode);
    pause_tend(&pause, storages->now_ms);
    cut_set_client_pause(storages->cuts, &storages->pause, pause);
    reply_ok(call->reply);
}

void pause_run_unpause(struct command_call *call) {
    struct storages *storages = call->storages;
    struct pause pause = cut_client_pause(storages->cuts, &storages->pause);
    pause.mode = PAUSE_NONE;
    cut_set_client_pause(storages->cuts, &storages->pause, pause);
    reply_ok(call->reply);
}
