/* test_restore_barrier.c: the steps of a restore with shards. The simulator runs them under faults.
 */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/admin/core/restore_barrier.h"

#define LOW "catalog:1-5\nslots:0-99\nfile_slots:100\n"
#define HIGH "catalog:1-5\nslots:100-199,200-16383\nfile_slots:16284\n"
#define OURS "file:7\nstate:"
#define OTHER "file:8\nstate:"

static const char letters[] = "PSBHDLRA!";

/* The steps up to the end or the next STATE. Later lines of a state replace earlier ones. */
static const struct {
    const char *name, *low, *high, *steps;
} cases[] = {
    {"intact", OTHER "paused", OTHER "paused", "BHDLS"},
    {"restored before", OURS "paused", OURS "paused", "BHDLS"},
    {"held", OTHER "held", OTHER "paused", "BHDLS"},
    {"one has deleted", OTHER "held", OURS "incomplete", "HDLS"},
    {"one has loaded", OURS "loaded", OURS "incomplete", "HDLS"},
    {"all have loaded", OURS "loaded", OURS "loaded", "R!"},
    {"one serves", OURS "paused", OURS "loaded", "R!"},
    {"another file is loaded", OTHER "loaded", OTHER "loaded", "HDLS"},
    {"another file is served", OTHER "loaded", OTHER "paused", "RA"},
    {"different files", OURS "loaded", OTHER "loaded", "HDLS"},
    {"recovered with older data", OURS "loaded", OTHER "paused", "HDLS"},
    {"an heir", OURS "loaded\nfile_slots:50", OURS "loaded", "HDLS"},
    {"an heir, and one serves", OURS "loaded\nfile_slots:50", OURS "paused", "RA"},
    {"a slot is on its way", OURS "paused\nslots:0-98", OURS "paused", "S"},
    {"two owners", OURS "paused\nslots:1-100", OURS "paused", "S"},
    {"no such slot", OURS "paused", OURS "paused\nslots:101-16384", "S"},
    {"an older catalog", OURS "loaded", OURS "loaded\ncatalog:1-4", "S"},
    {"apart", OURS "loaded\ncatalog:", OURS "loaded", "R!"},
};

static void expect_steps(struct barrier *barrier, const char *low, const char *high,
                         const char *expected, const char *name) {
    char texts[2][200], steps[16] = "";
    (void)snprintf(texts[0], sizeof(texts[0]), LOW "%s", low);
    (void)snprintf(texts[1], sizeof(texts[1]), HIGH "%s", high);
    const struct bytes states[] = {bytes_of_text(texts[0]), bytes_of_text(texts[1])};
    if (barrier->step == BARRIER_PAUSE) barrier_advance(barrier, NULL, 2);
    size_t count = 0;
    do {
        barrier_advance(barrier, states, 2);
        steps[count++] = letters[barrier->step];
        cr_expect_eq(barrier->may_undo, steps[0] == 'B' && count <= 2, "%s", name);
    } while (barrier->step != BARRIER_STATE && barrier->step < BARRIER_AGAIN);
    cr_expect_str_eq(steps, expected, "%s: %s", name, steps);
    cr_expect_eq(barrier->obstacle != NULL, steps[0] == 'S', "%s", name);
}

Test(restore_barrier, follows_the_states) {
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        expect_steps(&(struct barrier){.file = 7}, cases[i].low, cases[i].high, cases[i].steps,
                     cases[i].name);
}

Test(restore_barrier, does_not_load_again_if_the_replies_to_resume_are_lost) {
    struct barrier barrier = {.file = 7};
    expect_steps(&barrier, OTHER "paused", OTHER "paused", "BHDLS", "the load");
    cr_expect(barrier.owners[99] == 0 && barrier.owners[100] == 1);
    expect_steps(&barrier, OURS "loaded", OURS "loaded", "R!", "its end");
    barrier_restart(&barrier);
    expect_steps(&barrier, OURS "paused", OURS "paused", "R!", "the repetition");
}

Test(restore_barrier, begins_again_if_a_shard_has_inherited_during_the_load) {
    struct barrier barrier = {.file = 7};
    expect_steps(&barrier, OTHER "paused", OTHER "paused", "BHDLS", "the load");
    expect_steps(&barrier, OURS "loaded\nfile_slots:50", OURS "loaded", "A", "its end");
}
