/* Elements beyond the 1 GiB that lists and packed values can hold. Their bytes are untouched pages
 * of zeros, which take no memory. */
#include <criterion/criterion.h>
#include <sys/mman.h>

#include "base/packed.h"
#include "storages/core/rdb/listpack.h"
#include "storages/queue/queue.h"
#include "storages/stream/stream_block.h"
#include "tests/unit/fixtures/storages_fixture.h"

enum { HUGE_SIZE = QUEUE_ITEM_MAX + 1, MARGIN = 4096 };

static char *zeros;
static struct fixture *fixture;

static void begin(void) {
    zeros = mmap(NULL, HUGE_SIZE + MARGIN, PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    cr_assert_neq(zeros, MAP_FAILED);
    fixture = fixture_create();
}

static void end(void) {
    fixture_destroy(fixture);
    munmap(zeros, HUGE_SIZE + MARGIN);
}

TestSuite(sizes, .init = begin, .fini = end);

/* Runs the words with a huge last argument. */
static const char *run_with_huge(const char *const *words) {
    struct bytes args[8];
    uint32_t count = 0;
    for (; words[count] != NULL; count++)
        args[count] = bytes_of_text(words[count]);
    args[count++] = bytes_of(zeros, HUGE_SIZE);
    return fixture_run_args(fixture, args, count);
}

/* pytest marks: heavy */
Test(sizes, lists_refuse_a_huge_element_and_stay_unchanged) {
    static const char *const commands[][5] = {
        {"RPUSH", "list", "b"},  {"LPUSH", "new", "b"}, {"RPUSHX", "list", "b"},
        {"LPUSHX", "list", "b"}, {"LSET", "list", "0"}, {"LINSERT", "list", "AFTER", "a"},
    };
    fixture_run(fixture, "RPUSH list a");
    uint64_t digest = storages_digest(fixture_storages(fixture));
    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        cr_expect_str_eq(run_with_huge(commands[i]),
                         "-ERR Element too large: a list element can have at most 1 GiB");
        cr_expect_eq(storages_digest(fixture_storages(fixture)), digest, "%s", commands[i][0]);
    }
}

Test(sizes, a_packed_list_does_not_contain_a_huge_element) {
    struct packed *packed = packed_create();
    struct packed_value small = packed_value_of(BYTES("a"));
    struct packed_value huge = packed_value_of(bytes_of(zeros, HUGE_SIZE));
    packed_append(&packed, &small);
    cr_expect_eq(packed_find(packed, packed_first(packed), &huge, 1), PACKED_END);
    packed_destroy(packed);
}

/* RESTORE can decompress such a listpack from a payload of a few megabytes. */
Test(sizes, a_stream_block_with_a_huge_name_is_refused) {
    /* One living entry, no deleted one, one name; then the name's encoding with a 32-bit size. */
    static const unsigned char head[] = {1, 1, 0, 1, 1, 1, 0xf0};
    char *at = zeros + LISTPACK_HEADER_SIZE;
    memcpy(at, head, sizeof(head));
    store_u32(at + sizeof(head), HUGE_SIZE);
    at += sizeof(head) + 4 + HUGE_SIZE;
    uint64_t entry_size = 5ull + HUGE_SIZE;
    for (unsigned i = 5; i-- > 0;)
        *at++ = (char)((entry_size >> 7 * i & 0x7f) | (i < 4 ? 0x80 : 0));
    listpack_write_header(zeros, (uint64_t)(at - zeros) - LISTPACK_HEADER_SIZE, 4);
    *at++ = (char)LISTPACK_END;
    const char *complaint;
    struct bytes listpack = bytes_of(zeros, (size_t)(at - zeros));
    cr_expect_null(stream_block_load((struct stream_id){1, 1}, listpack, &complaint));
    cr_expect_str_eq(complaint, "an element of more than 1 GiB");
}
