/* hold.c: see hold.h. */
#include "src/server/client/hold.h"

/* `queue.waiting` counts the commands that may have no reply for long, such as BLPOP and WAIT. */
static bool expects_reply_soon(const struct session *session) {
    return session->queue.count > 0 && session->queue.waiting == 0 &&
           session->ending == SESSION_STAYS;
}

/* Invalidations should not wait, and a count of PUBLISH is not final. */
static bool gathers_rounds(const struct session *session) {
    return session->gateway != NULL && session->tracking == 0 && session->subscriptions == 0 &&
           session->awaited_counts.size == 0 && session->output_sent == 0 &&
           session->output.size <= HOLD_BYTES_MAX;
}

/* The reply of a blocking pop must not wait, because its element is lost if the client leaves. */
bool hold_may_follow(const struct session *session) {
    return session->gateway != NULL && expects_reply_soon(session) &&
           session->input_consumed == session->input.size;
}

bool hold_begin(struct holds *holds, struct hold *hold, struct session *session, uint64_t now_us) {
    CHECK(!hold_is_active(hold));
    size_t size = session->output.size;
    if (size == 0 || size > HOLD_BYTES_MAX) return false;
    if (session->gateway != NULL ? !gathers_rounds(session) : session->queue.unsealed_writes == 0)
        return false;
    bool is_whole_pipeline = session->input_consumed == session->input.size;
    bool gets_messages = session->subscriptions > 0 || session->monitors;
    if (!is_whole_pipeline || gets_messages || !expects_reply_soon(session)) return false;
    if (now_us < holds->paused_until_us) return false;
    *hold = (struct hold){
        .session = session, .size = size, .until_us = now_us + HOLD_US, .previous = holds->last};
    *(holds->last == NULL ? &holds->first : &holds->last->next) = hold;
    holds->last = hold;
    return true;
}

bool hold_continues(struct holds *holds, struct hold *hold, uint64_t now_us) {
    const struct session *session = hold->session;
    bool has_more = session->output.size != hold->size, is_in_time = now_us < hold->until_us;
    if (has_more && is_in_time) holds->timeouts = 0;
    if ((!has_more || gathers_rounds(session)) && is_in_time && expects_reply_soon(session)) {
        hold->size = session->output.size;
        return true;
    }
    hold_end(holds, hold);
    return false;
}

void hold_end(struct holds *holds, struct hold *hold) {
    CHECK(hold_is_active(hold));
    *(hold->previous == NULL ? &holds->first : &hold->previous->next) = hold->next;
    *(hold->next == NULL ? &holds->last : &hold->next->previous) = hold->previous;
    *hold = (struct hold){0};
}

struct session *holds_take_expired(struct holds *holds, uint64_t now_us) {
    struct hold *hold = holds->first;
    if (hold == NULL || now_us < hold->until_us) return NULL;
    struct session *session = hold->session;
    hold_end(holds, hold);
    /* Holds that expire together count once, so a single stall does not cause a pause. */
    if (holds->first != NULL && now_us >= holds->first->until_us) return session;
    if (holds->timeouts < HOLD_TIMEOUTS_MAX) holds->timeouts++;
    if (holds->timeouts == HOLD_TIMEOUTS_MAX) holds->paused_until_us = now_us + HOLD_PAUSE_US;
    return session;
}
