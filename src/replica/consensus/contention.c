/* contention.c: see contention.h. */
#include "src/replica/consensus/contention.h"

enum {
    FAILURE_LIFETIME_US = 1000 * 1000,
    /* A follower's client needs two reads and a commit, and time of its own. */
    TURN_COMMITS = 4,
    TURN_CLIENT_US = 2000,
    DELAY_MAX_US = 100 * 1000,
};

static struct contended_key *slot_of(const struct replica *replica, uint64_t hash) {
    return &replica->contention->keys[(hash >> 1) % CONTENDED_KEYS];
}

static uint64_t earlier(uint64_t a_us, uint64_t b_us) {
    return a_us < b_us ? a_us : b_us;
}

static uint64_t turn_us(const struct replica *replica) {
    return earlier(TURN_COMMITS * replica->pacing.commit_us + TURN_CLIENT_US, DELAY_MAX_US);
}

static void note_failure(struct replica *replica, uint64_t hash, uint32_t node) {
    struct contended_key *key = slot_of(replica, hash);
    uint64_t now_us = replica->now.now_us;
    if (key->hash != hash || now_us >= key->forgotten_us)
        *key = (struct contended_key){.hash = hash};
    key->failed |= 1u << node;
    key->forgotten_us = replica->contention->forgotten_us = now_us + FAILURE_LIFETIME_US;
}

static void note_success(struct replica *replica, uint64_t hash, uint32_t node) {
    struct contended_key *key = slot_of(replica, hash);
    uint64_t now_us = replica->now.now_us;
    if (key->hash != hash || now_us >= key->forgotten_us) return;
    if (now_us >= key->turn_ends_us) key->awaited = 0;
    bool is_own = node == replica->config.raft.id;
    if (!is_own && (key->awaited & 1u << node) != 0) {
        key->turn_ends_us = now_us + turn_us(replica);
        replica->contention->retry_us = now_us;
    }
    key->failed &= ~(1u << node);
    key->awaited &= ~(1u << node);
    if (!is_own || key->awaited != 0) return;
    /* A client that does not try again costs one wait. */
    key->awaited = key->failed;
    key->failed = 0;
    key->turn_ends_us = now_us + turn_us(replica);
}

void contention_note_guard(struct replica *replica, uint64_t origin, const struct bytes *args,
                           uint32_t count, uint32_t hit) {
    if (LIKELY(hit == 0 && replica->now.now_us >= replica->contention->forgotten_us)) return;
    const struct origin *proposer = origins_find(&replica->origins, origin);
    if (replica->state != REPLICA_RUNNING || proposer == NULL || origin_is_remote(origin)) return;
    if (hit == 0) {
        for (uint32_t i = 1; i < count - guard_condition_words(args); i++)
            note_success(replica, guard_read_key(args[i]).hash, proposer->node);
    } else if (proposer->node != replica->config.raft.id) {
        note_failure(replica, guard_read_key(args[hit]).hash, proposer->node);
    }
}

bool contention_delays_watch(struct replica *replica, const struct request *watch,
                             uint64_t arrived_us) {
    struct contention *contention = replica->contention;
    if (LIKELY(replica->now.now_us >= contention->forgotten_us)) return false;
    for (uint32_t i = 1; i < watch->count; i++) {
        uint64_t hash = watch_ring_hash(watch->db, watch->args[i]);
        const struct contended_key *key = slot_of(replica, hash);
        uint64_t until_us = earlier(key->turn_ends_us, arrived_us + DELAY_MAX_US);
        if (key->hash != hash || key->awaited == 0 || replica->now.now_us >= until_us) continue;
        contention->retry_us = earlier(contention->retry_us, until_us);
        return true;
    }
    return false;
}
