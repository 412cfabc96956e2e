/* fuzz_psync.c: the input as the arguments of REPLCONF, separated by spaces, and as the head of a
 * snapshot. */
#include "src/replica/psync/replconf.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_outline.h"

enum { ARGS_MAX = 32, PIECE_SIZE = 32 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_replconf(struct bytes rest) {
    struct bytes args[ARGS_MAX];
    uint32_t count = 0;
    for (; rest.size > 0 && count < ARGS_MAX; count++) {
        const char *space = memchr(rest.data, ' ', rest.size);
        args[count] = bytes_slice(rest, 0, space == NULL ? SIZE_MAX : (size_t)(space - rest.data));
        rest = bytes_slice(rest, args[count].size + (space != NULL), SIZE_MAX);
    }
    struct replconf replconf = {0};
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    uint64_t offset;
    enum replconf_result result = replconf_parse(&replconf, args, count, &offset, &reply);
    CHECK((result == REPLCONF_INVALID) == (out.size > 0));
    CHECK(strpbrk(replconf.host, ",= \r\n") == NULL);
    CHECK(replconf_supported_needs(&replconf) < 1U << EFFECTS_NEEDS);
    buffer_clear(&out);
}

/* False if the bytes do not begin with a whole head. */
static bool read_outline(struct bytes file, size_t piece_size, struct rdb_outline *outline) {
    struct rdb_outline_reader reader = {0};
    enum rdb_progress progress;
    uint64_t before;
    do {
        before = reader.offset;
        progress = rdb_outline_feed(&reader, bytes_slice(file, before, piece_size));
    } while (progress == RDB_NEED_MORE && reader.offset > before);
    *outline = reader.outline;
    rdb_outline_reader_clear(&reader);
    return progress == RDB_DONE;
}

static void replace_head(struct bytes file) {
    struct rdb_outline whole, pieced;
    bool is_valid = read_outline(file, SIZE_MAX, &whole);
    CHECK(read_outline(file, PIECE_SIZE, &pieced) == is_valid);
    if (!is_valid) return;
    CHECK(pieced.head_size == whole.head_size && whole.head_size < file.size);

    struct buffer copy = {0};
    rdb_write_replica_head(RDB_VERSION, &whole.effects, &copy);
    size_t head_size = copy.size;
    buffer_append_bytes(&copy, bytes_slice(file, whole.head_size, SIZE_MAX));
    CHECK(read_outline(buffer_bytes(&copy), SIZE_MAX, &pieced) && pieced.head_size == head_size);
    buffer_clear(&copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    parse_replconf(bytes_of(data, size));
    replace_head(bytes_of(data, size));
    return 0;
}
