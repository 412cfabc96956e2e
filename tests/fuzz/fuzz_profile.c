/* A peer's profile: what is accepted survives being written and read again. */
#include "src/server/peer/profile.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct profile profile, again;
    if (profile_decode(bytes_of(data, size), &profile) != ERROR_NONE) return 0;
    CHECK(profile.host[0] == '\0' || profile_is_valid_host(bytes_of_text(profile.host)));
    struct buffer wire = {0};
    profile_encode(&profile, &wire);
    CHECK(wire.size <= size);
    /* An empty announcement is not written again, so the fields behind it may have moved. */
    bool has_standalone = profile.standalone_port != 0 || profile.standalone_tls_port != 0;
    size_t breakage_size = strlen(profile.breakage);
    size_t behind = (has_standalone ? 4 : 0) + (breakage_size > 0 ? 1 + breakage_size : 0);
    behind += sizeof(profile.priority);
    behind += profile_failover_equal(profile.failover, (struct profile_failover){0}) ? 0 : 11;
    behind += profile.redis_replicas != 0 ? 2 : 0;
    CHECK(memcmp(wire.data + 1, data + 1, wire.size - 1 - behind) == 0);
    CHECK(profile_decode(buffer_bytes(&wire), &again) == ERROR_NONE);
    CHECK(again.serves == profile.serves && again.is_stopping == profile.is_stopping);
    CHECK(again.standalone_port == profile.standalone_port);
    CHECK(again.standalone_tls_port == profile.standalone_tls_port);
    CHECK(strcmp(again.breakage, profile.breakage) == 0);
    CHECK(again.priority == profile.priority);
    CHECK(profile_failover_equal(again.failover, profile.failover));
    CHECK(again.redis_replicas == profile.redis_replicas);
    buffer_clear(&wire);
    return 0;
}
