/* claim_directives.c: see claim_directives.h. The syntax was checked when the values were set. */
#include "src/server/config/claim_directives.h"

#include "base/config/config_text.h"
#include "src/server/config/slot_text.h"
#include "storages/core/cluster/shard_members.h"

bool claim_directives_are_given(const struct config *config) {
    return (CONFIG_STRING(config, CLUSTER_SLOTS)[0] != '\0' ||
            CONFIG_STRING(config, CLUSTER_MEET)[0] != '\0') &&
           !config_is_witness(config);
}

void claim_directives_slots(const struct config *config, bool slots[static SLOT_COUNT]) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, CLUSTER_SLOTS));
    for (struct slot_range range; rest.size > 0 && config_next_slots(&rest, &range);)
        memset(&slots[range.first], true, range.last + 1u - range.first);
}

bool claim_directives_addresses(const struct config *config, struct buffer *addresses) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, CLUSTER_MEET));
    for (struct config_address given; rest.size > 0;) {
        if (!config_next_address(&rest, &given) || given.host.size >= SHARD_HOST_SIZE) return false;
        struct shard_address address = {.port = given.port};
        memcpy(address.host, given.host.data, given.host.size);
        buffer_append(addresses, &address, sizeof(address));
    }
    return true;
}
