/* sides.c: see sides.h. */
#include "src/admin/core/sides.h"

#include "base/memory.h"
#include "src/admin/core/text.h"

static bool is_better(const struct answer *a, const struct answer *b) {
    static const char *const merits[][2] = {{"raft_participates", "1"},
                                            {"raft_role", "leader"},
                                            {"raft_state", "up"},
                                            {"raft_node_role", "data"}};
    if (b == NULL) return true;
    for (size_t i = 0; i < COUNT_OF(merits); i++) {
        bool has_merit = answer_has(a, merits[i][0], merits[i][1]);
        if (has_merit != answer_has(b, merits[i][0], merits[i][1])) return has_merit;
    }
    return answer_number(a, "raft_current_term") > answer_number(b, "raft_current_term");
}

const struct answer *sides_reporter(struct answers answers, const struct answer *answer) {
    struct bytes group = answer_group(answer);
    const struct answer *best = NULL;
    for (const struct answer *each = answers.at; each < answers.at + answers.count; each++)
        if (each->failure == FAILURE_NONE && bytes_equal(answer_group(each), group) &&
            is_better(each, best))
            best = each;
    return best;
}

const struct answer *sides_shard_reporter(struct answers answers, struct bytes shard_id) {
    for (const struct answer *each = answers.at; each < answers.at + answers.count; each++)
        if (each->failure == FAILURE_NONE && shard_id.size > 0 &&
            bytes_equal(answer_field(each, "cluster_shard_id"), shard_id))
            return sides_reporter(answers, each);
    return NULL;
}

enum standing sides_own_standing(const struct answer *reporter) {
    if (answer_has(reporter, "cluster_shard_state", "forgotten")) return STANDING_REMOVED;
    bool is_empty = answer_has(reporter, "cluster_shards", "1") &&
                    answer_has(reporter, "cluster_slots_owned", "0") &&
                    answer_field(reporter, "cluster_vacant_ranges").size == 0;
    return is_empty ? STANDING_NOT_JOINED : STANDING_MEMBER;
}

/* Without RAFT STATUS, a follower that lags can seem to be in a group of its own. */
bool sides_serves_keys(const struct answer *reporter) {
    return answer_has(reporter, "raft_serves", "1") &&
           !answer_has(reporter, "cluster_slots_owned", "0") &&
           sides_own_standing(reporter) == STANDING_MEMBER &&
           (reporter->status.size > 0 || answer_has(reporter, "raft_role", "leader"));
}

static int rank(const struct answer *reporter) {
    if (reporter == NULL) return -1;
    return sides_serves_keys(reporter) + (sides_own_standing(reporter) == STANDING_MEMBER);
}

const struct answer *sides_home(struct answers answers) {
    const struct answer *home = NULL;
    for (const struct answer *seed = answers.at; seed < answers.at + answers.count; seed++) {
        if (!seed->is_seed || seed->failure != FAILURE_NONE) continue;
        const struct answer *reporter = sides_reporter(answers, seed);
        if (rank(reporter) != rank(home) ? rank(reporter) > rank(home) : is_better(reporter, home))
            home = reporter;
    }
    return home;
}

/* The line shardN in which one reporter lists the other's group, or an empty one. */
static struct bytes listing(const struct answer *reporter, const struct answer *listed) {
    struct bytes info = buffer_bytes(&reporter->info), line;
    struct bytes id = answer_field(listed, "cluster_shard_id");
    while (id.size > 0 && text_next_numbered(&info, "shard", &line))
        if (bytes_equal(text_part(line, "id"), id)) return line;
    return BYTES("");
}

/* The lists differ for a moment while a shard joins or leaves, but it has no slots then. A shard
 * that was replaced or forced out still lists the others, and they no longer list it. */
static bool is_linked(const struct answer *inside, const struct answer *other) {
    struct bytes line = listing(inside, other);
    return line.size > 0 && sides_own_standing(inside) == STANDING_MEMBER &&
           (!sides_serves_keys(other) || listing(other, inside).size > 0);
}

/* The list of a group without a leader may be outdated, so only the home's is followed. */
static void mark_side(struct answers answers, const struct answer *const *reporters,
                      const struct answer *inside, bool *is_inside) {
    for (size_t i = 0; i < answers.count; i++) {
        const struct answer *other = &answers.at[i];
        if (reporters[i] != other || is_inside[i] || !is_linked(inside, other)) continue;
        is_inside[i] = true;
        if (answer_has(other, "raft_serves", "1")) mark_side(answers, reporters, other, is_inside);
    }
}

static enum standing standing_of(const struct answer *answer, const struct answer *reporter,
                                 bool is_inside) {
    if (answer_has(answer, "raft_state", "removed")) return STANDING_REMOVED;
    if (answer_group(answer).size == 0) return STANDING_NO_GROUP;
    if (is_inside || sides_own_standing(reporter) != STANDING_MEMBER)
        return sides_own_standing(reporter);
    return sides_serves_keys(reporter) ? STANDING_RIVAL : STANDING_OTHER;
}

void sides_assign(struct answers answers, const struct answer *home, enum standing *standings) {
    const struct answer **reporters = memory_allocate_zeroed(answers.count * sizeof(*reporters));
    bool *is_inside = memory_allocate_zeroed(answers.count * sizeof(*is_inside));
    for (size_t i = 0; i < answers.count; i++)
        if (answers.at[i].failure == FAILURE_NONE)
            reporters[i] = sides_reporter(answers, &answers.at[i]);
    is_inside[home - answers.at] = true;
    mark_side(answers, reporters, home, is_inside);
    for (size_t i = 0; i < answers.count; i++)
        standings[i] = reporters[i] == NULL ? STANDING_MEMBER
                                            : standing_of(&answers.at[i], reporters[i],
                                                          is_inside[reporters[i] - answers.at]);
    memory_release(is_inside);
    memory_release(reporters);
}
