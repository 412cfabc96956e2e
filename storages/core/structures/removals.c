/* removals.c: see removals.h. */
#include "storages/core/structures/removals.h"

static const struct removal_row *rows_of(const struct removals *removals) {
    return (const struct removal_row *)(const void *)removals->rows.data;
}

static size_t count_of_rows(const struct removals *removals) {
    return removals->rows.size / sizeof(struct removal_row);
}

static bool is_before(struct removal_row a, struct removal_row b) {
    if (a.item != b.item) return a.item < b.item;
    return a.value != b.value ? a.value < b.value : a.member < b.member;
}

/* The index of the first row that is not before `key`. */
static size_t search(const struct removals *removals, struct removal_row key) {
    size_t low = 0, high = count_of_rows(removals);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (is_before(rows_of(removals)[middle], key))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool removals_next(const struct removals *removals, size_t *at, struct removal *removal) {
    if (*at >= count_of_rows(removals)) return false;
    const struct removal_row *rows = rows_of(removals), *first = &rows[*at];
    *removal = (struct removal){.rows = first};
    for (; *at < count_of_rows(removals); ++*at, removal->count++)
        if (rows[*at].item != first->item || rows[*at].value != first->value) break;
    return true;
}

struct removal removals_find(const struct removals *removals, uint64_t item, uint64_t value) {
    size_t at = search(removals, (struct removal_row){.item = item, .value = value});
    struct removal removal;
    if (removals_next(removals, &at, &removal) && removal.rows->item == item &&
        removal.rows->value == value)
        return removal;
    return (struct removal){0};
}

const struct removal_row *removal_row_of(struct removal removal, uint64_t member) {
    for (size_t i = 0; i < removal.count; i++)
        if (removal.rows[i].member == member) return &removal.rows[i];
    return NULL;
}

bool removal_is_agreed(struct removal removal) {
    for (size_t i = 0; i < removal.count; i++)
        if ((removal.rows[i].flags & REMOVAL_AGREES) == 0) return false;
    return removal.count > 0;
}

/* --- votes ------------------------------------------------------------------------------------ */

static uint64_t member_at(struct removal_ballot ballot, size_t index) {
    uint64_t member;
    memcpy(&member, ballot.members.data + index * sizeof(member), sizeof(member));
    return member;
}

static struct removal_vote vote_at(struct removal_ballot ballot, size_t index) {
    struct removal_vote vote;
    memcpy(&vote, ballot.votes.data + index * sizeof(vote), sizeof(vote));
    return vote;
}

static struct removal_row key_of(struct removal_vote vote) {
    return (struct removal_row){.item = vote.item, .value = vote.value};
}

bool removal_ballot_is_valid(struct removal_ballot ballot) {
    size_t members = ballot.members.size / sizeof(uint64_t);
    size_t votes = ballot.votes.size / sizeof(struct removal_vote);
    if (members * sizeof(uint64_t) != ballot.members.size ||
        votes * sizeof(struct removal_vote) != ballot.votes.size)
        return false;
    bool has_voter = false;
    for (size_t i = 0; i < members; i++) {
        if (i > 0 && member_at(ballot, i - 1) >= member_at(ballot, i)) return false;
        has_voter |= member_at(ballot, i) == ballot.member;
    }
    for (size_t i = 0; i < votes; i++) {
        if (vote_at(ballot, i).stance >= STANCE_COUNT) return false;
        if (i > 0 && !is_before(key_of(vote_at(ballot, i - 1)), key_of(vote_at(ballot, i))))
            return false;
    }
    return has_voter;
}

static uint64_t flags_after(struct removal_row row, uint64_t voter, uint64_t stance) {
    if (row.member != voter)
        return stance >= STANCE_AGREES_AT_START ? row.flags & ~(uint64_t)REMOVAL_AGREES : row.flags;
    if (stance == STANCE_KEEPS) return 0;
    return row.flags | REMOVAL_AGREES | (stance == STANCE_DROPS ? REMOVAL_DROPPED : 0);
}

/* Merges the removal's rows with the ballot's members. It ends if no member has dropped the line.
 */
static void append_voted(struct removal removal, struct removal_ballot ballot,
                         struct removal_vote vote, struct buffer *out) {
    size_t size_before = out->size, members = ballot.members.size / sizeof(uint64_t);
    bool is_dropped = false;
    for (size_t old = 0, listed = 0; old < removal.count || listed < members;) {
        struct removal_row row = key_of(vote);
        if (listed < members) row.member = member_at(ballot, listed);
        bool has_left =
            old < removal.count && (listed == members || removal.rows[old].member < row.member);
        if (has_left || (old < removal.count && removal.rows[old].member == row.member))
            row = removal.rows[old++];
        listed += !has_left;
        if (has_left && vote.stance == STANCE_DROPS) continue;
        row.flags = flags_after(row, ballot.member, vote.stance);
        is_dropped |= (row.flags & REMOVAL_DROPPED) != 0;
        buffer_append(out, &row, sizeof(row));
    }
    if (!is_dropped) out->size = size_before;
}

static void append_rows(const struct removals *removals, size_t from, size_t to,
                        struct buffer *out) {
    if (from < to)
        buffer_append(out, rows_of(removals) + from, (to - from) * sizeof(*rows_of(removals)));
}

bool removals_vote(struct removals *removals, struct removal_ballot ballot) {
    size_t votes = ballot.votes.size / sizeof(struct removal_vote), copied = 0;
    if (votes * (ballot.members.size / sizeof(uint64_t)) > REMOVAL_ROWS_MAX) return false;
    struct buffer rows = {0};
    for (size_t i = 0; i < votes; i++) {
        struct removal_vote vote = vote_at(ballot, i);
        struct removal removal = removals_find(removals, vote.item, vote.value);
        size_t at = search(removals, key_of(vote));
        append_rows(removals, copied, at, &rows);
        append_voted(removal, ballot, vote, &rows);
        copied = at + removal.count;
    }
    append_rows(removals, copied, count_of_rows(removals), &rows);
    bool fits = removals_set(removals, buffer_bytes(&rows));
    buffer_clear(&rows);
    return fits;
}

bool removals_cancel(struct removals *removals, uint64_t item) {
    size_t from = search(removals, (struct removal_row){.item = item}), to = from;
    while (to < count_of_rows(removals) && rows_of(removals)[to].item == item)
        to++;
    if (from == to) return false;
    const size_t row_size = sizeof(struct removal_row);
    memmove(removals->rows.data + from * row_size, removals->rows.data + to * row_size,
            removals->rows.size - to * row_size);
    removals->rows.size -= (to - from) * row_size;
    return true;
}

bool removals_set(struct removals *removals, struct bytes rows) {
    struct removal_row pair[2];
    if (rows.size % sizeof(*pair) != 0 || rows.size > REMOVAL_ROWS_MAX * sizeof(*pair))
        return false;
    for (size_t at = 0; at + sizeof(pair) <= rows.size; at += sizeof(*pair)) {
        memcpy(pair, rows.data + at, sizeof(pair));
        if (!is_before(pair[0], pair[1])) return false;
    }
    buffer_clear(&removals->rows);
    buffer_append_bytes(&removals->rows, rows);
    return true;
}
