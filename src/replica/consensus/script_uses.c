/* script_uses.c: logs the SHAs of aging scripts that have run as reads (scripts.h).
 *
 * A follower sends them to the leader, which counts them as its own reads. So a script gets at most
 * one entry for every SCRIPTS_AGING_ADDITIONS new scripts, however many nodes use it. The entry is
 * no batch, because no client waits for it and it may be lost: the script then ages further, and is
 * reported again long before its eviction. */
#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/scripts/scripts.h"

/* Ignores anything that is not the name of a cached script. */
static void for_each_script(struct storages *storages, struct bytes names,
                            void (*visit)(struct storages *storages, const struct script *script)) {
    for (size_t at = 0; at + SHA1_TEXT_SIZE <= names.size; at += SHA1_TEXT_SIZE) {
        const struct script *script =
            storages_find_script(storages, bytes_slice(names, at, SHA1_TEXT_SIZE));
        if (script != NULL) visit(storages, script);
    }
}

void script_uses_tend(struct replica *replica) {
    if (LIKELY(!storages_scripts(replica->storages)->has_unlogged_uses) ||
        !replica_can_seal(replica))
        return;
    struct buffer names = {0};
    storages_take_script_uses(replica->storages, &names);
    if (names.size == 0) return; /* They have run in the log since. */
    if (replica->leading) {
        replica->statistics.script_uses_proposed++;
        (void)replica_propose(replica, REPLICA_ENTRY_SCRIPT_USES, buffer_bytes(&names));
    } else {
        struct replica_packet *packet =
            packet_create(replica->known_leader, true, PACKET_SCRIPT_USES);
        buffer_append_bytes(&packet->head, buffer_bytes(&names));
        replica_send(replica, packet, 0);
    }
    buffer_clear(&names);
}

void script_uses_receive(struct replica *replica, struct bytes names) {
    for_each_script(replica->storages, names, storages_note_script_read);
    script_uses_tend(replica); /* before the sender's next batch, which may evict them */
}

void script_uses_apply(struct replica *replica, struct bytes names) {
    for_each_script(replica->storages, names, storages_touch_script);
}
