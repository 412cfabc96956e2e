/* fuzz_hyperloglog: any bytes as a value behind PFADD. Whatever they hold can be looked at and
 * changed. Of a value that is sound, each register keeps to what it was told, in both forms.
 *
 * An input is a byte with the number of changes, three bytes for each (two for the register, one
 * for what it is raised to), two for the size that a sparse value may have, and the value. */
#include "base/memory.h"
#include "storages/record/hyperloglog.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { REGISTERS = HYPERLOGLOG_REGISTERS, CHANGE_SIZE = 3 };

static bool load(uint8_t registers[REGISTERS], const struct buffer *value) {
    memset(registers, 0, REGISTERS);
    return hyperloglog_merge(&record_kernels_baseline, registers, buffer_bytes(value));
}

static void look_at(const struct buffer *value, const uint8_t registers[REGISTERS]) {
    struct buffer text = {0};
    uint64_t count;
    (void)hyperloglog_stored_count(buffer_bytes(value), &count);
    (void)hyperloglog_estimate(registers);
    if (hyperloglog_is_sparse(buffer_bytes(value)))
        hyperloglog_print_runs(buffer_bytes(value), &text);
    buffer_clear(&text);
}

/* `registers`: what the value says, if it is sound. */
static void change(struct buffer *value, const uint8_t *at, uint64_t sparse_size_max,
                   uint8_t registers[REGISTERS], bool is_sound) {
    uint32_t index = (at[0] | (uint32_t)at[1] << 8) % REGISTERS;
    uint8_t to = (uint8_t)(at[2] % 63 + 1);
    enum hyperloglog_outcome outcome = hyperloglog_raise(value, index, to, sparse_size_max);
    CHECK(hyperloglog_is_one(buffer_bytes(value)));
    bool rises = to > registers[index];
    CHECK(!is_sound || outcome == (rises ? HYPERLOGLOG_CHANGED : HYPERLOGLOG_SAME));
    if (rises) registers[index] = to;
}

static void expect(const struct buffer *value, const uint8_t expected[REGISTERS]) {
    uint8_t registers[REGISTERS];
    CHECK(load(registers, value) && memcmp(registers, expected, REGISTERS) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    size_t head = size == 0 ? 0 : 1 + (size_t)data[0] * CHANGE_SIZE + 2;
    if (size < head || head == 0) return 0;
    uint64_t sparse_size_max = data[head - 2] | (uint64_t)data[head - 1] << 8;
    struct buffer value = {0};
    buffer_append(&value, data + head, size - head);
    if (size == head) hyperloglog_begin(&value);
    if (hyperloglog_is_one(buffer_bytes(&value))) {
        uint8_t registers[REGISTERS];
        bool is_sound = load(registers, &value);
        look_at(&value, registers);
        for (unsigned i = 0; i < data[0]; i++)
            change(&value, data + 1 + i * CHANGE_SIZE, sparse_size_max, registers, is_sound);
        if (is_sound) expect(&value, registers);
        bool is_dense = hyperloglog_make_dense(&value);
        CHECK(!is_sound || is_dense);
        if (is_sound) expect(&value, registers);
    }
    buffer_clear(&value);
    return 0;
}
