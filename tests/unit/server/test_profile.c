/* The body of PACKET_PROFILE. */
#include <criterion/criterion.h>

#include "src/server/peer/profile.h"

/* Released nodes send these bytes. */
static const char wire[] = "\x41\x01\x00\x02\x00\x03\x00\x04\x00\x05\x01\x09\0\0\0\0\0\0\0"
                           "\x02id\x04"
                           "0.24\x03::1\x64\0\0\0";
enum { PRIORITY_SIZE = 4, HOST_END = sizeof(wire) - 1 - PRIORITY_SIZE };

Test(profile, keeps_its_format) {
    struct profile profile;
    cr_assert_eq(profile_decode(bytes_of(wire, sizeof(wire) - 1), &profile), ERROR_NONE);
    cr_expect(profile.serves && !profile.is_stopping && profile.applied_index == 9);
    cr_expect(profile.port == 1 && profile.tls_port == 2 && profile.sentinel_port == 3 &&
              profile.sentinel_tls_port == 4 && profile.http_port == 261);
    cr_expect_str_eq(profile.run_id, "id");
    cr_expect_str_eq(profile.version, "0.24");
    cr_expect_eq(profile.priority, 100);
    cr_expect_str_eq(profile.host, "::1");
    struct buffer again = {0};
    profile_encode(&profile, &again);
    cr_expect(bytes_equal(buffer_bytes(&again), bytes_of(wire, sizeof(wire) - 1)));
    buffer_clear(&again);
}

Test(profile, ignores_later_fields_and_rejects_missing_ones) {
    struct profile profile = {.port = 77};
    for (size_t size = 0; size < sizeof(wire) - 1; size++)
        cr_expect_eq(profile_decode(bytes_of(wire, size), &profile), ERROR_TRUNCATED, "%zu", size);
    cr_expect_eq(profile.port, 77);
    cr_expect_eq(profile_decode(bytes_of(wire, sizeof(wire)), &profile), ERROR_NONE);
}

Test(profile, appends_the_announcement_for_cluster_mode) {
    static const char appended[] = "\x07\x00\x08\x00\x01h\x02hn";
    struct profile profile, again;
    cr_assert_eq(profile_decode(bytes_of(wire, sizeof(wire) - 1), &profile), ERROR_NONE);
    profile.cluster = (struct profile_announcement){7, 8, "h", "hn"};
    struct buffer out = {0};
    profile_encode(&profile, &out);
    struct bytes body = buffer_bytes(&out);
    cr_expect_eq(body.data[0], 64 + 5);
    cr_expect(bytes_equal(bytes_slice(body, HOST_END, sizeof(appended) - 1),
                          bytes_of(appended, sizeof(appended) - 1)));
    for (size_t size = 0; size < body.size; size++)
        cr_expect_eq(profile_decode(bytes_slice(body, 0, size), &again), ERROR_TRUNCATED);
    cr_assert_eq(profile_decode(body, &again), ERROR_NONE);
    cr_expect(again.cluster.port == 7 && again.cluster.tls_port == 8);
    cr_expect_str_eq(again.cluster.host, "h");
    cr_expect_str_eq(again.cluster.hostname, "hn");
    buffer_clear(&out);
}

Test(profile, appends_the_standalone_ports) {
    for (uint16_t cluster_port = 0; cluster_port < 2; cluster_port++) {
        struct profile profile = {.cluster = {.port = cluster_port}, .standalone_tls_port = 9},
                       again;
        struct buffer out = {0};
        profile_encode(&profile, &out);
        struct bytes body = buffer_bytes(&out);
        cr_expect_eq(body.data[0], cluster_port == 0 ? 64 + 16 : 64 + 20);
        cr_expect(
            bytes_equal(bytes_slice(body, body.size - PRIORITY_SIZE - 4, 4), BYTES("\0\0\x09\0")));
        for (size_t size = 0; size < body.size; size++)
            cr_expect_eq(profile_decode(bytes_slice(body, 0, size), &again), ERROR_TRUNCATED);
        cr_assert_eq(profile_decode(body, &again), ERROR_NONE);
        cr_expect(again.standalone_port == 0 && again.standalone_tls_port == 9);
        cr_expect_eq(again.cluster.port, cluster_port);
        buffer_clear(&out);
    }
}

Test(profile, appends_the_priority) {
    struct profile profile = {.breakage = "b", .priority = 258}, again;
    struct buffer out = {0};
    profile_encode(&profile, &out);
    struct bytes body = buffer_bytes(&out);
    cr_expect_eq(body.data[0], 32 + 64);
    cr_expect(bytes_equal(bytes_slice(body, body.size - 4, 4), BYTES("\x02\x01\0\0")));
    for (size_t size = 0; size < body.size; size++)
        cr_expect_eq(profile_decode(bytes_slice(body, 0, size), &again), ERROR_TRUNCATED);
    cr_assert_eq(profile_decode(body, &again), ERROR_NONE);
    cr_expect_eq(again.priority, 258);
    buffer_clear(&out);
}

Test(profile, appends_the_failover) {
    struct profile profile = {.failover = {true, false, 3, 258}}, again;
    struct buffer out = {0};
    profile_encode(&profile, &out);
    struct bytes body = buffer_bytes(&out);
    cr_expect_eq((uint8_t)body.data[0], 64 + 128);
    cr_expect(bytes_equal(bytes_slice(body, body.size - 11, 11), BYTES("\1\0\3\2\1\0\0\0\0\0\0")));
    for (size_t size = 0; size < body.size; size++)
        cr_expect_eq(profile_decode(bytes_slice(body, 0, size), &again), ERROR_TRUNCATED);
    cr_assert_eq(profile_decode(body, &again), ERROR_NONE);
    cr_expect(profile_failover_equal(again.failover, profile.failover));
    buffer_clear(&out);
}

Test(profile, appends_the_redis_replicas) {
    struct profile profile = {.failover.primary = 1, .redis_replicas = 258}, again;
    struct buffer out = {0};
    profile_encode(&profile, &out);
    cr_expect(bytes_equal(bytes_slice(buffer_bytes(&out), out.size - 2, 2), BYTES("\2\1")));
    cr_assert_eq(profile_decode(buffer_bytes(&out), &again), ERROR_NONE);
    cr_expect_eq(again.redis_replicas, 258);
    buffer_clear(&out);
}

Test(profile, tells_a_working_witness_from_a_node_that_serves) {
    struct profile profile = {.is_working_witness = true}, again;
    struct buffer out = {0};
    profile_encode(&profile, &out);
    cr_expect_eq(out.data[0], 64 + 8);
    cr_assert_eq(profile_decode(buffer_bytes(&out), &again), ERROR_NONE);
    cr_expect(again.is_working_witness && !again.serves);
    buffer_clear(&out);
}

Test(profile, rejects_a_host_that_is_not_plain_text) {
    static const char bad[] = {' ', '\r', '\n', ',', '<', '"', '\0', '\xc3'};
    for (size_t i = 0; i < sizeof(bad); i++) {
        char copy[sizeof(wire) - 1];
        memcpy(copy, wire, sizeof(copy));
        copy[HOST_END - 1] = bad[i];
        struct profile profile;
        cr_expect_eq(profile_decode(bytes_of(copy, sizeof(copy)), &profile), ERROR_MALFORMED);
        cr_expect_not(profile_is_valid_host(bytes_of(&bad[i], 1)));
    }
    cr_expect(profile_is_valid_host(BYTES("hamok-0.Hamok.svc")));
}
