/* profile.c: see profile.h. */
#include "src/server/peer/profile.h"

enum {
    FLAG_SERVES = 1,
    FLAG_STOPPING = 2,
    FLAG_ANNOUNCES = 4,
    FLAG_WORKING_WITNESS = 8,
    FLAG_STANDALONE = 16,
    FLAG_BREAKAGE = 32,
    FLAG_PRIORITY = 64,
    FLAG_FAILOVER = 128
};
enum { PORTS_OFFSET = 1, INDEX_OFFSET = 11, TEXTS_OFFSET = 19, FAILOVER_SIZE = 11 };

static bool is_plain(struct bytes text) {
    for (size_t i = 0; i < text.size; i++) {
        char c = byte_lower(text.data[i]);
        bool is_alphanumeric = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
        if (!is_alphanumeric && (c == '\0' || strchr(".:-_%+", c) == NULL)) return false;
    }
    return true;
}

bool profile_is_valid_host(struct bytes text) {
    return text.size > 0 && text.size < PROFILE_HOST_SIZE && is_plain(text);
}

static void append_text(struct buffer *out, const char *text) {
    size_t size = strlen(text);
    CHECK(size <= UINT8_MAX);
    buffer_append_byte(out, (char)size);
    buffer_append(out, text, size);
}

static void append_ports(struct buffer *out, uint16_t port, uint16_t tls_port) {
    const uint16_t ports[] = {port, tls_port};
    buffer_append(out, ports, sizeof(ports));
}

static void append_failover(struct buffer *out, struct profile_failover failover) {
    const uint8_t bytes[] = {failover.refuses_flushes, failover.has_cut_over, failover.primary};
    buffer_append(out, bytes, sizeof(bytes));
    buffer_append_u64(out, failover.term);
}

void profile_encode(const struct profile *profile, struct buffer *out) {
    const uint16_t ports[] = {profile->port, profile->tls_port, profile->sentinel_port,
                              profile->sentinel_tls_port, profile->http_port};
    int flags = FLAG_PRIORITY | (profile->serves ? FLAG_SERVES : 0) |
                (profile->is_stopping ? FLAG_STOPPING : 0);
    const struct profile_announcement *cluster = &profile->cluster;
    bool announces = cluster->port != 0 || cluster->tls_port != 0 || cluster->host[0] != '\0' ||
                     cluster->hostname[0] != '\0';
    if (profile->is_working_witness) flags |= FLAG_WORKING_WITNESS;
    if (announces) flags |= FLAG_ANNOUNCES;
    if (profile->standalone_port != 0 || profile->standalone_tls_port != 0)
        flags |= FLAG_STANDALONE;
    if (profile->breakage[0] != '\0') flags |= FLAG_BREAKAGE;
    if (!profile_failover_equal(profile->failover, (struct profile_failover){0}))
        flags |= FLAG_FAILOVER;
    buffer_append_byte(out, (char)flags);
    buffer_append(out, ports, sizeof(ports));
    buffer_append_u64(out, profile->applied_index);
    append_text(out, profile->run_id);
    append_text(out, profile->version);
    append_text(out, profile->host);
    if (announces) {
        append_ports(out, cluster->port, cluster->tls_port);
        append_text(out, cluster->host);
        append_text(out, cluster->hostname);
    }
    if ((flags & FLAG_STANDALONE) != 0)
        append_ports(out, profile->standalone_port, profile->standalone_tls_port);
    if ((flags & FLAG_BREAKAGE) != 0) append_text(out, profile->breakage);
    buffer_append_u32(out, profile->priority);
    if ((flags & FLAG_FAILOVER) != 0) append_failover(out, profile->failover);
    if (profile->redis_replicas != 0) buffer_append(out, &profile->redis_replicas, 2);
}

static enum error take_text(struct bytes *rest, char *text, size_t capacity) {
    if (rest->size == 0) return ERROR_TRUNCATED;
    size_t size = (uint8_t)rest->data[0];
    if (rest->size - 1 < size) return ERROR_TRUNCATED;
    if (size >= capacity || !is_plain(bytes_slice(*rest, 1, size))) return ERROR_MALFORMED;
    memcpy(text, rest->data + 1, size);
    text[size] = '\0';
    *rest = bytes_slice(*rest, 1 + size, SIZE_MAX);
    return ERROR_NONE;
}

static enum error take_ports(struct bytes *rest, uint16_t *port, uint16_t *tls_port) {
    if (rest->size < 4) return ERROR_TRUNCATED;
    *port = load_u16(rest->data);
    *tls_port = load_u16(rest->data + 2);
    *rest = bytes_slice(*rest, 4, SIZE_MAX);
    return ERROR_NONE;
}

static enum error take_priority(struct bytes *rest, uint32_t *priority) {
    if (rest->size < 4) return ERROR_TRUNCATED;
    *priority = load_u32(rest->data);
    *rest = bytes_slice(*rest, 4, SIZE_MAX);
    return ERROR_NONE;
}

static enum error take_failover(struct bytes *rest, struct profile_failover *failover) {
    if (rest->size < FAILOVER_SIZE) return ERROR_TRUNCATED;
    *failover = (struct profile_failover){.refuses_flushes = rest->data[0] != 0,
                                          .has_cut_over = rest->data[1] != 0,
                                          .primary = (uint8_t)rest->data[2],
                                          .term = load_u64(rest->data + 3)};
    *rest = bytes_slice(*rest, FAILOVER_SIZE, SIZE_MAX);
    return ERROR_NONE;
}

static enum error take_announcement(struct bytes *rest, struct profile_announcement *cluster) {
    enum error error = take_ports(rest, &cluster->port, &cluster->tls_port);
    if (error == ERROR_NONE) error = take_text(rest, cluster->host, sizeof(cluster->host));
    if (error == ERROR_NONE) error = take_text(rest, cluster->hostname, sizeof(cluster->hostname));
    return error;
}

enum error profile_decode(struct bytes body, struct profile *profile) {
    if (body.size < TEXTS_OFFSET) return ERROR_TRUNCATED;
    const char *ports = body.data + PORTS_OFFSET;
    struct profile decoded = {
        .serves = (body.data[0] & FLAG_SERVES) != 0,
        .is_stopping = (body.data[0] & FLAG_STOPPING) != 0,
        .is_working_witness = (body.data[0] & FLAG_WORKING_WITNESS) != 0,
        .port = load_u16(ports),
        .tls_port = load_u16(ports + 2),
        .sentinel_port = load_u16(ports + 4),
        .sentinel_tls_port = load_u16(ports + 6),
        .http_port = load_u16(ports + 8),
        .applied_index = load_u64(body.data + INDEX_OFFSET),
    };
    struct bytes rest = bytes_slice(body, TEXTS_OFFSET, SIZE_MAX);
    enum error error = take_text(&rest, decoded.run_id, sizeof(decoded.run_id));
    if (error == ERROR_NONE) error = take_text(&rest, decoded.version, sizeof(decoded.version));
    if (error == ERROR_NONE) error = take_text(&rest, decoded.host, sizeof(decoded.host));
    if (error == ERROR_NONE && (body.data[0] & FLAG_ANNOUNCES) != 0)
        error = take_announcement(&rest, &decoded.cluster);
    if (error == ERROR_NONE && (body.data[0] & FLAG_STANDALONE) != 0)
        error = take_ports(&rest, &decoded.standalone_port, &decoded.standalone_tls_port);
    if (error == ERROR_NONE && (body.data[0] & FLAG_BREAKAGE) != 0)
        error = take_text(&rest, decoded.breakage, sizeof(decoded.breakage));
    if (error == ERROR_NONE) error = take_priority(&rest, &decoded.priority);
    if (error == ERROR_NONE && (body.data[0] & FLAG_FAILOVER) != 0)
        error = take_failover(&rest, &decoded.failover);
    if (error == ERROR_NONE && rest.size >= 2) decoded.redis_replicas = load_u16(rest.data);
    if (error == ERROR_NONE) *profile = decoded;
    return error;
}
