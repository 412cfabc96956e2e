/* test_defragmenter.c: passes with the server's allocator, judged by the waste that they leave. */
/* pytest marks of this file: no_sanitizers */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/allocation/allocator_page.h"
#include "base/memory.h"
#include "base/random.h"
#include "src/server/os/fragmentation.h"
#include "src/server/os/memory_usage.h"
#include "src/server/state/defragmenter.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/generic/enabled_modules.h"
#include "storages/snapshot/view.h"

enum { MB = 1 << 20, WORDS_MAX = 12, VALUE_SIZE_MAX = 14 << 10 };
/* A pass leaves one partly used slab of each size, and slabs grow with the allocator's pages. */
enum { LEFT_MAX = ALLOCATOR_PAGE == 4 << 10 ? MB : 12 * MB };
enum { SHARES_A_PAGE = ALLOCATOR_PAGE * 2 / 5 }; /* above VALUE_SIZE_MAX on arm64 */

static struct command_registry *registry;
static struct storages *storages;
static struct defragmenter defragmenter;
static uint64_t now_us;

static void begin(void) {
    registry = command_registry_create();
    storages_register(registry);
    storages = storages_create(1);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULE_JSON | MODULE_BLOOM);
}

static void end(void) {
    storages_destroy(storages);
    command_registry_destroy(registry);
}

/* The word # stands for the number, and @ for a JSON string of this size that begins with it. */
static void run(const char *line, uint32_t number, size_t size) {
    static char value[VALUE_SIZE_MAX + SHARES_A_PAGE];
    char digits[16];
    size_t length = (size_t)snprintf(digits, sizeof(digits), "%u", number);
    memset(value, 'x', size);
    memcpy(value + 1, digits, length);
    value[0] = value[size - 1] = '"';
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; at += strspn(at, " ")) {
        struct bytes word = bytes_of(at, strcspn(at, " "));
        args[count++] = *at == '#'   ? bytes_of(digits, length)
                        : *at == '@' ? bytes_of(value, size)
                                     : word;
        at += word.size;
    }
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    storages_run(&(struct command_call){.command = command_resolve(registry, args, count, &reply),
                                        .storages = storages,
                                        .args = args,
                                        .count = count,
                                        .reply = &reply,
                                        .registry = registry});
    if (out.data[0] == '-') cr_assert_fail("%s: %.*s", line, (int)out.size, out.data);
    buffer_clear(&out);
}

struct load {
    const char *add[3], *remove;
    uint32_t count;
    size_t size_min, size_max;
};

/* Adds elements, and removes four in five, in a random order. */
static void fragment(const struct load *load) {
    struct random random;
    random_init(&random, 1);
    uint32_t *numbers = memory_allocate(load->count * sizeof(*numbers));
    for (uint32_t i = 0; i < load->count; i++) {
        size_t size = load->size_min + random_below(&random, load->size_max - load->size_min + 1);
        for (size_t k = 0; k < COUNT_OF(load->add) && load->add[k] != NULL; k++)
            run(load->add[k], i + 1, size);
        size_t other = random_below(&random, i + 1);
        numbers[i] = i + 1;
        numbers[i] = numbers[other];
        numbers[other] = i + 1;
    }
    for (uint32_t i = load->count / 5; i < load->count; i++)
        run(load->remove, numbers[i], load->size_min);
    memory_release(numbers);
    (void)storages_free_some(storages, UINT64_MAX);
}

static bool step(uint64_t urgent_from) {
    return defragmenter_step(&defragmenter, storages,
                             (struct defragmenter_input){now_us, memory_used(), urgent_from});
}

/* Returns whether there was a pass. */
static bool relieve_pressure(void) {
    struct defragment_counts before = defragmenter.statistics.keys;
    while (step(MB))
        continue;
    return memcmp(&before, &defragmenter.statistics.keys, sizeof(before)) != 0;
}

static uint64_t waste(void) {
    (void)memory_used();
    return fragmentation_bytes();
}

static const struct load strings = {{"set # @"}, "del #", 20000, 600, 600};

Test(defragmenter, one_urgent_pass_removes_the_waste_of_every_type, .init = begin, .fini = end) {
    static const struct load loads[] = {
        {{"set # @ ex 100"}, "del #", 60000, 10, 400},
        {{"set # @"}, "del #", 3000, 400, VALUE_SIZE_MAX},
        {{"hset # a @", "hsetex # ex 100 fields 1 b @"}, "del #", 20000, 10, 200},
        {{"hsetex k ex 100 fields 1 # @"}, "hdel k #", 30000, 10, 800},
        {{"sadd # 1 #", "sadd # @"}, "del #", 25000, 10, 200},
        {{"sadd k @"}, "srem k @", 30000, 300, 300},
        {{"zadd # 1 @"}, "del #", 10000, 10, 200},
        {{"zadd k # @"}, "zrem k @", 30000, 300, 300},
        {{"rpush # @ @ @ @"}, "del #", 3000, 10, 3000},
        {{"xadd # 1 f @", "xgroup create # g 0", "xreadgroup group g c streams # >"},
         "del #",
         15000,
         10,
         600},
        {{"json.set # $ @"}, "del #", 3000, 10, VALUE_SIZE_MAX},
        {{"bf.reserve # 0.01 #"}, "del #", 5000, 10, 10},
        {{"set # @"}, "del #", 4000, SHARES_A_PAGE, SHARES_A_PAGE},
    };
    for (size_t i = 0; i < COUNT_OF(loads); i++) {
        fragment(&loads[i]);
        uint64_t before = waste(), digest = storages_digest(storages);
        cr_expect_gt(before, LEFT_MAX + 3 * MB, "load %zu", i);
        cr_expect(relieve_pressure(), "load %zu", i);
        cr_expect_lt(waste(), LEFT_MAX, "load %zu: %zu of %zu bytes are left", i, waste(), before);
        struct memory_usage usage;
        memory_usage_read(&usage);
        cr_expect_lt(usage.active - usage.allocated, 2 * LEFT_MAX, "load %zu", i);
        cr_expect_eq(storages_digest(storages), digest, "load %zu", i);
        storages_check(storages);
        run("flushall", 0, 10);
        (void)storages_free_some(storages, UINT64_MAX);
        (void)relieve_pressure();
    }
}

Test(defragmenter, no_pass_begins_for_waste_that_the_last_one_left, .init = begin, .fini = end) {
    static void *pinned[10000];
    for (size_t i = 0; i < COUNT_OF(pinned); i++)
        pinned[i] = memory_allocate(1000);
    for (size_t i = 0; i < COUNT_OF(pinned); i++)
        if (i % 4 != 0) memory_release(pinned[i]);
    run("set k v", 0, 10);
    cr_expect(relieve_pressure());
    cr_expect_gt(waste(), 4 * MB);
    cr_expect_not(relieve_pressure());
    fragment(&strings);
    cr_expect(relieve_pressure(), "new waste begins one");
    cr_expect_not(relieve_pressure());
    for (size_t i = 0; i < COUNT_OF(pinned); i += 4)
        memory_release(pinned[i]);
}

Test(defragmenter, blocks_that_a_view_may_hold_move_after_it, .init = begin, .fini = end) {
    fragment(&(struct load){{"set # @"}, "del #", 2000, 14000, 14000});
    struct view *view = view_begin(storages, &(struct rdb_write_options){0});
    cr_expect(relieve_pressure());
    cr_expect_gt(waste(), LEFT_MAX + 2 * MB);
    cr_expect_not(relieve_pressure());
    view_end(view);
    cr_expect(relieve_pressure());
    cr_expect_lt(waste(), LEFT_MAX);
    cr_expect_not(relieve_pressure());
}

Test(defragmenter, a_background_pass_works_only_as_time_passes, .init = begin, .fini = end) {
    fragment(&strings);
    cr_expect_not(step(0));
    cr_expect_eq(defragmenter.statistics.blocks.hits, 0);
    do
        now_us += 100000;
    while (step(0));
    cr_expect_lt(waste(), LEFT_MAX);
}

Test(defragmenter, pressure_restarts_a_background_pass, .init = begin, .fini = end) {
    fragment(&strings);
    defragmenter.is_in_pass = true;
    defragmenter.pass.keys_left = 1;
    cr_expect(relieve_pressure());
    cr_expect_lt(waste(), LEFT_MAX);
}
