/* source_planted.h: injected bugs, by which the simulations of following and of restores in
 * tests/unit/replica and tests/simulator/shards prove that they find them. Bits of
 * replica_config.planted_source, which is 0 in every build that serves. */
#pragma once

enum source_planted {
    /* A new leader resumes before it has applied its log, and the apply does not check offsets. */
    SOURCE_PLANTED_RUN_TWICE = 1 << 0,
    SOURCE_PLANTED_ACK_EARLY = 1 << 1,  /* the proposed offset is acknowledged */
    SOURCE_PLANTED_FORGET_DB = 1 << 2,  /* a resumed stream starts in database 0 */
    SOURCE_PLANTED_OWN_EXPIRY = 1 << 3, /* keys expire by log time */
    SOURCE_PLANTED_SNAPSHOT = 1 << 4,   /* a snapshot may begin during a full sync */
    SOURCE_PLANTED_END_EARLY = 1 << 5,  /* a takeover ends without the source's confirmation */
    /* A new leader allows writes again, although a restore has deleted the old data. */
    SOURCE_PLANTED_RESUME_EMPTY = 1 << 6,
    SOURCE_PLANTED_REPLY_EARLY = 1 << 7, /* the last piece of a restore is confirmed on arrival */
    /* With shards. Both happen when the restore's client is lost. */
    SOURCE_PLANTED_SERVE_LOADED = 1 << 8, /* a shard serves the file that it has loaded */
    SOURCE_PLANTED_HOLD_ENDS = 1 << 9,    /* a held shard accepts writes again */
};
