/* restore_barrier.c: see restore_barrier.h. */
#include "src/admin/core/restore_barrier.h"

#include "src/admin/core/text.h"

enum { NO_SHARD = UINT8_MAX };

/* Marks the slots of one shard. Returns their number, or -1 if one is invalid or has an owner. */
static int64_t read_slots(struct bytes ranges, uint8_t shard,
                          uint8_t owners[static BARRIER_SLOT_COUNT]) {
    int64_t count = 0;
    for (struct bytes range, first; text_split(&ranges, ',', &range);) {
        (void)text_split(&range, '-', &first);
        int64_t last = text_number(range);
        for (int64_t slot = text_number(first); slot <= last; slot++, count++) {
            if (slot < 0 || slot >= BARRIER_SLOT_COUNT || owners[slot] != NO_SHARD) return -1;
            owners[slot] = shard;
        }
    }
    return count;
}

/* A paused shard gives no slot away, so the map is final once it has all slots. An equal catalog
 * shows that each shard has the home's functions, and has applied its last FLUSHALL. */
static const char *find_obstacle(struct barrier *barrier, const struct bytes *states,
                                 uint8_t count) {
    memset(barrier->owners, NO_SHARD, sizeof(barrier->owners));
    int64_t slots = 0;
    struct bytes catalog = {0};
    for (uint8_t i = 0; i < count; i++) {
        int64_t own_slots = read_slots(text_field(states[i], "slots"), i, barrier->owners);
        if (own_slots < 0) return "two shards own the same slot";
        slots += own_slots;
        struct bytes version = text_field(states[i], "catalog");
        if (catalog.size == 0) catalog = version;
        if (version.size > 0 && !bytes_equal(version, catalog))
            return "a shard lacks the latest users, functions and settings";
    }
    return slots == BARRIER_SLOT_COUNT ? NULL : "some slots have no owner";
}

/* What the shards have. A shard loads only after all have deleted, so `file` is that of any. */
struct contents {
    uint8_t loaded, missing; /* shards */
    int64_t file;            /* of those that are loaded */
    int64_t file_slots;      /* that were filled from it */
    bool is_served;          /* by some shard, so clients may have written since */
};

static struct contents read_contents(const struct bytes *states, uint8_t count) {
    struct contents contents = {0};
    for (uint8_t i = 0; i < count; i++) {
        struct bytes state = text_field(states[i], "state");
        int64_t file = text_number(text_field(states[i], "file"));
        if (text_is(state, "loaded") && (contents.loaded == 0 || file == contents.file)) {
            contents.loaded++;
            contents.file = file;
        } else if (!text_is(state, "paused") && !text_is(state, "held")) {
            contents.missing++;
        }
    }
    for (uint8_t i = 0; i < count; i++) {
        if (text_number(text_field(states[i], "file")) != contents.file) continue;
        contents.file_slots += (uint16_t)text_number(text_field(states[i], "file_slots"));
        contents.is_served |= text_is(text_field(states[i], "state"), "paused");
    }
    return contents;
}

/* Also decides what a repetition does. Intact data gets a safety backup first. If a shard lacks its
 * data, all load again. If all have loaded the wanted file, they only resume. If some already
 * serve, the others resume too, and a different or incomplete file then needs a new restore. */
static enum barrier_step choose_step(struct barrier *barrier, struct contents contents,
                                     uint8_t count) {
    if (contents.missing > 0) return BARRIER_HOLD;
    if (contents.loaded == 0) {
        /* The replies to RESUME were lost. Loading again would discard the writes since then. */
        if (barrier->resumes_file) return BARRIER_RESUME;
        barrier->may_undo = true;
        return BARRIER_BACK_UP;
    }
    /* After FORGET FORCE, the heir has slots that the file has not filled. */
    bool is_wanted = contents.file == barrier->file && contents.file_slots == BARRIER_SLOT_COUNT;
    if (!contents.is_served && !(is_wanted && contents.loaded == count)) return BARRIER_HOLD;
    barrier->resumes_file = is_wanted;
    return BARRIER_RESUME;
}

static enum barrier_step step_after_state(struct barrier *barrier, const struct bytes *states,
                                          uint8_t count) {
    barrier->obstacle = find_obstacle(barrier, states, count);
    if (barrier->obstacle != NULL) return BARRIER_STATE;
    enum barrier_step step = choose_step(barrier, read_contents(states, count), count);
    return barrier->has_loaded && step != BARRIER_RESUME ? BARRIER_AGAIN : step;
}

void barrier_advance(struct barrier *barrier, const struct bytes *states, uint8_t count) {
    switch (barrier->step) {
    case BARRIER_STATE:
        barrier->step = step_after_state(barrier, states, count);
        break;
    case BARRIER_HOLD:
        barrier->may_undo = barrier->resumes_file = false;
        barrier->step = BARRIER_DELETE;
        break;
    case BARRIER_LOAD:
        barrier->has_loaded = true;
        barrier->step = BARRIER_STATE;
        break;
    case BARRIER_RESUME:
        barrier->step = barrier->resumes_file ? BARRIER_DONE : BARRIER_AGAIN;
        break;
    case BARRIER_PAUSE:
    case BARRIER_BACK_UP:
    case BARRIER_DELETE:
        barrier->step++;
        break;
    case BARRIER_AGAIN:
    case BARRIER_DONE:
        break;
    }
}

void barrier_restart(struct barrier *barrier) {
    barrier->step = BARRIER_PAUSE;
    barrier->obstacle = NULL;
    barrier->may_undo = barrier->has_loaded = false;
}
