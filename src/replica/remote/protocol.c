/* protocol.c: see protocol.h. */
#include "src/replica/remote/protocol.h"

void remote_request_put(const struct remote_request *request, struct buffer *out) {
    wire_put_u8(out, request->type);
    buffer_append_u64(out, request->nonce);
    wire_put_u8(out, request->flags);
    buffer_append_u64(out, request->origin);
    buffer_append_u64(out, request->received);
    buffer_append_u64(out, request->awaited);
    buffer_append_u32(out, request->rewinds);
    buffer_append_u64(out, request->sent_us);
    catalog_version_put(request->catalog, out);
    buffer_append_u64(out, request->number);
}

bool remote_request_read(struct bytes message, struct remote_request *request) {
    struct wire wire = {.rest = message};
    request->type = wire_u8(&wire);
    request->nonce = wire_u64(&wire);
    request->flags = wire_u8(&wire);
    request->origin = wire_u64(&wire);
    request->received = wire_u64(&wire);
    request->awaited = wire_u64(&wire);
    request->rewinds = wire_u32(&wire);
    request->sent_us = wire_u64(&wire);
    request->catalog = catalog_version_take(&wire);
    request->number = wire_u64(&wire);
    request->records = wire.rest;
    return !wire.is_malformed && (request->origin == 0 || origin_is_remote(request->origin));
}

void remote_status_put(const struct remote_status *status, struct buffer *out) {
    wire_put_u8(out, REMOTE_STATUS);
    buffer_append_u64(out, status->nonce);
    wire_put_u8(out, status->flags);
    buffer_append_u64(out, status->origin);
    buffer_append_u64(out, status->term);
    wire_put_u8(out, status->copies);
    wire_put_u8(out, status->synced_copies);
    buffer_append_u64(out, status->logged);
    buffer_append_u64(out, status->echo_us);
    buffer_append_u32(out, status->rewinds);
    buffer_append_u64(out, status->after);
    buffer_append_u64(out, status->through);
}

bool remote_status_read(struct bytes message, struct remote_status *status) {
    struct wire wire = {.rest = message};
    (void)wire_u8(&wire);
    status->nonce = wire_u64(&wire);
    status->flags = wire_u8(&wire);
    status->origin = wire_u64(&wire);
    status->term = wire_u64(&wire);
    status->copies = wire_u8(&wire);
    status->synced_copies = wire_u8(&wire);
    status->logged = wire_u64(&wire);
    status->echo_us = wire_u64(&wire);
    status->rewinds = wire_u32(&wire);
    status->after = wire_u64(&wire);
    status->through = wire_u64(&wire);
    status->blocks = wire.rest;
    return !wire.is_malformed && (status->origin == 0 || origin_is_remote(status->origin));
}

void result_put(struct buffer *out, enum result_kind kind, struct bytes body) {
    wire_put_u8(out, (uint8_t)kind);
    wire_put_sized(out, body);
}

size_t result_begin(struct buffer *out, enum result_kind kind) {
    size_t mark = out->size;
    result_put(out, kind, (struct bytes){0});
    return mark;
}

void result_end(struct buffer *out, size_t mark) {
    store_u32(out->data + mark + 1, (uint32_t)(out->size - mark - RESULT_HEAD));
}

void unit_return_put(const struct unit_return *returned, struct buffer *out) {
    wire_put_u8(out, returned->reason);
    if (returned->reason != RETURN_NOT_OWNED) return;
    slot_range_put(returned->range, out);
    buffer_append_u32(out, returned->epoch);
    buffer_append(out, &returned->owner, sizeof(returned->owner));
}

bool unit_return_read(struct bytes body, struct unit_return *returned) {
    struct wire wire = {.rest = body};
    *returned = (struct unit_return){.reason = wire_u8(&wire)};
    if (returned->reason >= RETURN_REASONS) returned->reason = RETURN_UNSUPPORTED;
    if (returned->reason == RETURN_NOT_OWNED) {
        returned->range = slot_range_take(&wire);
        returned->epoch = wire_u32(&wire);
        wire_copy(&wire, &returned->owner, sizeof(returned->owner));
    }
    return !wire.is_malformed && returned->reason != RETURN_NONE;
}

void letter_put(const struct letter *letter, struct buffer *out) {
    wire_put_u8(out, (uint8_t)letter->kind);
    buffer_append_u64(out, letter->origin);
    buffer_append_u64(out, letter->client);
    wire_put_sized(out, letter->pattern);
    wire_put_sized(out, letter->channel);
    wire_put_sized(out, letter->text);
}

bool letter_read(struct bytes body, struct letter *letter) {
    struct wire wire = {.rest = body};
    uint8_t kind = wire_u8(&wire);
    wire_require(&wire, kind <= LETTER_LOAN);
    if (wire.is_malformed) return false;
    letter->kind = (enum letter_kind)kind;
    letter->origin = wire_u64(&wire);
    letter->client = wire_u64(&wire);
    letter->pattern = wire_sized(&wire);
    letter->channel = wire_sized(&wire);
    letter->text = wire_sized(&wire);
    return !wire.is_malformed;
}
