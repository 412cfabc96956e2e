/* bitmap_commands.c: strings as rows of bits: SETBIT, BITCOUNT, BITFIELD and their kin.
 *
 * Bit 0 is the highest bit of byte 0. What lies behind a string's end reads as zeros, and a write
 * there lengthens the string. */
#include "storages/record/bitmap_commands.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/record/bit_operation.h"
#include "storages/record/record.h"
#include "storages/record/record_kernels.h"

/* The string under the key, empty if absent; false after WRONGTYPE. */
static bool read_text(struct command_call *call, struct bytes key,
                      char scratch[RECORD_SCRATCH_SIZE], struct bytes *text) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, key, ITEM_RECORD, &wrong_type);
    *text = item == NULL ? BYTES("") : record_bytes(item, scratch);
    return !wrong_type;
}

/* The string under argument 1, to be written into from this offset on: at least `size` bytes long,
 * and "raw" from now on. `grew`: it was absent or shorter. False after an error reply. */
static bool open_text(struct command_call *call, size_t size, size_t from, struct bytes *text,
                      bool *grew) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return false;
    char scratch[RECORD_SCRATCH_SIZE];
    size_t old_size = item == NULL ? 0 : record_bytes(item, scratch).size;
    *grew = size > old_size;
    if (*grew && !allowance_require_string(call, old_size, size)) return false;
    if (item == NULL) item = keyspace_put_record(call, call->args[1], BYTES(""), false);
    char *data;
    struct text_range range = {from, size - from};
    if (size < old_size) size = old_size;
    keyspace_edit_text(call, item, size, range, &data);
    *text = bytes_of(data, size);
    return true;
}

/* --- offsets -------------------------------------------------------------------------------- */

/* The offset of a bit; "#3", where a field's width is given, is the fourth field's. False after an
 * error reply. */
static bool parse_offset(struct command_call *call, uint32_t at, unsigned width, uint64_t *offset) {
    enum { FIELD_BYTES_MAX = 9 }; /* that the bits of one field lie in */
    struct bytes text = call->args[at];
    int64_t number;
    bool counts_fields = width > 0 && text.size > 0 && text.data[0] == '#';
    bool is_number = number_parse_i64(bytes_slice(text, counts_fields, text.size), &number);
    /* As Redis has it, the product wraps around. */
    if (is_number) *offset = (uint64_t)number * (counts_fields ? width : 1);
    uint64_t size_max = (uint64_t)storages_settings(call->storages)->proto_max_bulk_len;
    if (size_max > ITEM_VALUE_MAX - FIELD_BYTES_MAX) size_max = ITEM_VALUE_MAX - FIELD_BYTES_MAX;
    if (is_number && *offset >> 3 < size_max) return true;
    reply_error(call->reply, "ERR bit offset is not an integer or out of range");
    return false;
}

/* --- one bit -------------------------------------------------------------------------------- */

static unsigned bit_at(struct bytes text, uint64_t offset) {
    size_t byte = offset >> 3;
    return byte < text.size ? (uint8_t)text.data[byte] >> (7 - (offset & 7)) & 1 : 0;
}

static void run_setbit(struct command_call *call) {
    uint64_t offset;
    int64_t bit;
    if (!parse_offset(call, 2, 0, &offset)) return;
    if (!number_parse_i64(call->args[3], &bit) || bit < 0 || bit > 1) {
        reply_error(call->reply, "ERR bit is not an integer or out of range");
        return;
    }
    struct bytes text;
    bool grew;
    if (!open_text(call, (offset >> 3) + 1, offset >> 3, &text, &grew)) return;
    unsigned old = bit_at(text, offset);
    if (grew || old != (unsigned)bit) {
        if (old != (unsigned)bit)
            ((char *)text.data)[offset >> 3] ^= (char)(1 << (7 - (offset & 7)));
        keyspace_changed(call, call->args[1], "setbit", offset << 1 | (uint64_t)bit);
    }
    reply_integer(call->reply, old);
}

static void run_getbit(struct command_call *call) {
    uint64_t offset;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text;
    if (!parse_offset(call, 2, 0, &offset)) return;
    if (read_text(call, call->args[1], scratch, &text))
        reply_integer(call->reply, bit_at(text, offset));
}

/* --- ranges --------------------------------------------------------------------------------- */

enum { BITS_PER_UNIT = 112 }; /* of work, for counting or searching them */

/* From `first` to `last`, both included; first > last: no bit at all. */
struct bit_range {
    int64_t first, last;
};

/* The bits of a string that arguments name: `start` and `end` as numbers of bytes or, with `unit`
 * "BIT", of bits; negative ones count from the end. */
static struct bit_range range_of(struct bytes text, int64_t start, int64_t end, bool in_bits) {
    int64_t size = (int64_t)text.size * (in_bits ? 8 : 1);
    if (start < 0) start = start + size < 0 ? 0 : start + size;
    if (end < 0) end = end + size < 0 ? 0 : end + size;
    if (end >= size) end = size - 1;
    if (start > end) return (struct bit_range){0, -1};
    return in_bits ? (struct bit_range){start, end} : (struct bit_range){start * 8, end * 8 + 7};
}

static bool parse_unit(struct command_call *call, uint32_t at, bool *in_bits) {
    *in_bits = command_option(call, at, "BIT");
    if (*in_bits || command_option(call, at, "BYTE")) return true;
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

static uint64_t count_in_range(const struct record_kernels *kernels, struct bytes text,
                               struct bit_range range) {
    if (range.first > range.last) return 0;
    size_t first = (size_t)range.first >> 3, last = (size_t)range.last >> 3;
    uint64_t count = kernels->count_bits(bytes_slice(text, first, last - first + 1));
    /* Less those of the first and the last byte that are outside. */
    unsigned before = (uint8_t)text.data[first] & ~(0xffu >> (range.first & 7)) & 0xff;
    unsigned behind = (uint8_t)text.data[last] & (0x7fu >> (range.last & 7));
    return count - (uint64_t)__builtin_popcount(before << 8 | behind);
}

/* Valkey's BITCOUNT key start. Anything else in that position is a syntax error, as in Redis. */
static bool is_lone_start(const struct command_call *call, int64_t *start) {
    return command_has_level(call, LEVEL_OF_REDIS_8) && number_parse_i64(call->args[2], start);
}

/* Redis 8 checks a range that starts at this argument before it looks at the key. False after an
 * error reply. */
static bool check_range_first(struct command_call *call, uint32_t at, bool is_bitcount) {
    int64_t bound;
    bool in_bits;
    if (!storages_replies_as_redis_8(call->storages) || call->count <= at) return true;
    bool has_end = call->count > at + 1, has_unit = call->count > at + 2;
    if (call->count > at + 3 || (is_bitcount && !has_end && !is_lone_start(call, &bound))) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    /* BITPOS checks the unit before the end. */
    return command_integer(call, at, &bound) &&
           (!has_unit || is_bitcount || parse_unit(call, at + 2, &in_bits)) &&
           (!has_end || command_integer(call, at + 1, &bound)) &&
           (!has_unit || parse_unit(call, at + 2, &in_bits));
}

static void run_bitcount(struct command_call *call) {
    if (!check_range_first(call, 2, true)) return;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text;
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) { /* whatever the other arguments are */
        reply_integer(call->reply, 0);
        return;
    }
    text = record_bytes(item, scratch);
    int64_t start = 0, end = -1;
    bool in_bits = false;
    bool lacks_end = call->count == 3;
    if (call->count > 5 || (lacks_end && !is_lone_start(call, &start))) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count > 3) {
        if (!command_integer(call, 2, &start) || !command_integer(call, 3, &end)) return;
        if (start < 0 && end < 0 && start > end) {
            reply_integer(call->reply, 0);
            return;
        }
        if (call->count == 5 && !parse_unit(call, 4, &in_bits)) return;
    }
    struct bit_range range = range_of(text, start, end, in_bits);
    work_add(call->storages, (uint64_t)(range.last + 1 - range.first) / BITS_PER_UNIT);
    reply_integer(call->reply,
                  (int64_t)count_in_range(record_kernels_of(call->registry), text, range));
}

/* The first bit in the range that has this value, -1 if none has. */
static int64_t find_bit(struct bytes text, struct bit_range range, unsigned bit) {
    enum { BLOCK = 2048 }; /* bytes that memcmp() skips at once, with the CPU's widest vectors */
    uint64_t skipped = bit == 0 ? UINT64_MAX : 0; /* words without it */
    int64_t at = range.first;
    while (at <= range.last) {
        size_t byte = (size_t)at >> 3;
        if (at % (8 * BLOCK) == 0 && range.last - at >= 8 * BLOCK - 1 &&
            load_u64(text.data + byte) == skipped &&
            memcmp(text.data + byte, text.data + byte + 8, BLOCK - 8) == 0) {
            at += 8 * BLOCK;
        } else if ((at & 7) == 0 && byte + 8 <= text.size &&
                   load_u64(text.data + byte) == skipped) {
            at += 64;
        } else if ((at & 7) == 0 && (uint8_t)text.data[byte] == (uint8_t)skipped) {
            at += 8;
        } else if (bit_at(text, (uint64_t)at) == bit) {
            return at;
        } else {
            at++;
        }
    }
    return -1;
}

static void run_bitpos(struct command_call *call) {
    int64_t bit, start = 0, end = -1;
    bool in_bits = false;
    if (!command_integer(call, 2, &bit)) return;
    if (bit != 0 && bit != 1) {
        reply_error(call->reply, "ERR The bit argument must be 1 or 0.");
        return;
    }
    if (!check_range_first(call, 3, false)) return;
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) { /* zeros without end, whatever the other arguments are */
        reply_integer(call->reply, bit == 1 ? -1 : 0);
        return;
    }
    if (call->count > 6) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count > 3 && !command_integer(call, 3, &start)) return;
    if (call->count == 6 && !parse_unit(call, 5, &in_bits)) return;
    if (call->count > 4 && !command_integer(call, 4, &end)) return;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text = record_bytes(item, scratch);
    struct bit_range range = range_of(text, start, end, in_bits);
    int64_t found = find_bit(text, range, (unsigned)bit);
    work_add(call->storages,
             (uint64_t)((found < 0 ? range.last + 1 : found) - range.first) / BITS_PER_UNIT);
    /* Without an end the range goes on behind the string, with zeros. */
    bool goes_on = bit == 0 && call->count <= 4 && range.first <= range.last;
    reply_integer(call->reply, found < 0 && goes_on ? (int64_t)text.size * 8 : found);
}

/* --- BITOP ---------------------------------------------------------------------------------- */

enum { FIRST_SOURCE = 3 };

static bool compares_first_source(enum bit_operation operation) {
    return operation == BIT_DIFF || operation == BIT_DIFF1 || operation == BIT_ANDOR;
}

static bool check_source_count(struct command_call *call, enum bit_operation operation,
                               const char *name) {
    bool has_one = call->count == FIRST_SOURCE + 1;
    if (operation == BIT_NOT && !has_one) {
        reply_error(call->reply, "ERR BITOP NOT must be called with a single source key.");
        return false;
    }
    if (compares_first_source(operation) && has_one) {
        reply_error_format(call->reply,
                           "ERR BITOP %s must be called with at least two source keys.", name);
        return false;
    }
    return true;
}

static bool parse_operation(struct command_call *call, enum bit_operation *operation) {
    static const char *const names[] = {"AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"};
    unsigned known = command_has_level(call, LEVEL_OF_REDIS_8) ? COUNT_OF(names) : BIT_DIFF;
    for (unsigned i = 0; i < known; i++) {
        if (!command_option(call, 1, names[i])) continue;
        *operation = (enum bit_operation)i;
        return check_source_count(call, *operation, names[i]);
    }
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

/* Requires sources whose types have been checked. */
static void combine_sources(struct command_call *call, enum bit_operation operation, char *result,
                            size_t size) {
    uint32_t count = call->count - FIRST_SOURCE;
    struct bytes *sources = memory_allocate(count * sizeof(*sources));
    char *scratch = memory_allocate((size_t)count * RECORD_SCRATCH_SIZE);
    for (uint32_t i = 0; i < count; i++) {
        bool found = read_text(call, call->args[FIRST_SOURCE + i],
                               scratch + (size_t)i * RECORD_SCRATCH_SIZE, &sources[i]);
        CHECK(found);
    }
    bit_operation_compute(operation, sources, count, result, size);
    memory_release(scratch);
    memory_release(sources);
}

/* `combined` counts the bytes of the sources, and `size` those of the result. */
static uint64_t cost_of_bitop(const struct command_call *call, uint64_t combined, uint64_t size) {
    if (!command_has_level(call, LEVEL_OF_REDIS_8)) return 2 * COST_KEY + combined / 16 + size / 8;
    return 4 * COST_KEY + cost_of_bytes(combined) + 2 * cost_of_new_bytes(size);
}

/* Redis 7.0 lacks the operations from BIT_DIFF on, so their effect is the result. The block is
 * taken, because there may be no room for a copy. */
static void store_result(struct command_call *call, enum bit_operation operation, char *result,
                         size_t size) {
    struct bytes key = call->args[2];
    bool has_changed = true;
    if (size > 0) {
        struct item *item = keyspace_put_record(call, key, BYTES(""), false);
        keyspace_take_text(call, item, result, size);
        keyspace_changed(call, key, "set", size);
    } else {
        memory_release(result);
        has_changed = keyspace_delete(call, key);
        if (has_changed) keyspace_changed(call, key, "del", 0);
    }
    if (has_changed && operation >= BIT_DIFF) record_effect(call, key);
    reply_integer(call->reply, (int64_t)size);
}

static void run_bitop(struct command_call *call) {
    enum bit_operation operation;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text;
    size_t size = 0;
    uint64_t combined = 0;
    if (!parse_operation(call, &operation)) return;
    for (uint32_t i = FIRST_SOURCE; i < call->count; i++) {
        keyspace_note_source(call, call->args[i]);
        if (!read_text(call, call->args[i], scratch, &text)) return;
        if (text.size > size) size = text.size;
        combined += text.size;
    }
    if (!allowance_require(call, size)) return;
    if (operation == BIT_AND) combined = (uint64_t)size * (call->count - FIRST_SOURCE);
    if (!work_try(call, cost_of_bitop(call, combined, size))) return;
    char *result = memory_allocate(size);
    combine_sources(call, operation, result, size);
    store_result(call, operation, result, size);
}

/* --- BITFIELD ------------------------------------------------------------------------------- */

/* A number of 1 to 64 bits somewhere in the string. */
struct bit_field {
    bool is_signed;
    unsigned width;
    uint64_t offset;
};

enum field_action { FIELD_GET, FIELD_SET, FIELD_INCREASE };
enum field_overflow { OVERFLOW_WRAP, OVERFLOW_SATURATE, OVERFLOW_FAIL };

struct field_operation {
    enum field_action action;
    enum field_overflow overflow; /* as said last */
    struct bit_field field;
    int64_t operand;
};

static bool parse_field(struct command_call *call, uint32_t at, struct bit_field *field) {
    struct bytes type = call->args[at];
    int64_t width;
    field->is_signed = type.size > 0 && type.data[0] == 'i';
    bool has_sign = field->is_signed || (type.size > 0 && type.data[0] == 'u');
    if (!has_sign || !number_parse_i64(bytes_slice(type, 1, type.size), &width) || width < 1 ||
        width > (field->is_signed ? 64 : 63)) {
        reply_error(call->reply, "ERR Invalid bitfield type. Use something like i16 u8. Note that "
                                 "u64 is not supported but i64 is.");
        return false;
    }
    field->width = (unsigned)width;
    return parse_offset(call, at + 1, field->width, &field->offset);
}

static bool parse_overflow(struct command_call *call, uint32_t at, enum field_overflow *overflow) {
    static const char *const names[] = {"WRAP", "SAT", "FAIL"};
    for (unsigned i = 0; i < COUNT_OF(names); i++) {
        if (!command_option(call, at, names[i])) continue;
        *overflow = (enum field_overflow)i;
        return true;
    }
    reply_error(call->reply, "ERR Invalid OVERFLOW type specified");
    return false;
}

/* What take_operation() found. */
enum taken { TAKEN, TAKEN_ALL, TAKEN_ERROR };

/* The next operation from argument *at on; *at is then behind it. Changes of `overflow` before it
 * are taken too. TAKEN_ERROR after an error reply. */
static enum taken take_operation(struct command_call *call, uint32_t *at,
                                 struct field_operation *operation) {
    static const struct {
        const char *word;
        uint32_t arguments;
    } actions[] = {
        [FIELD_GET] = {"GET", 2}, [FIELD_SET] = {"SET", 3}, [FIELD_INCREASE] = {"INCRBY", 3}};
    for (; *at + 1 < call->count && command_option(call, *at, "OVERFLOW"); *at += 2)
        if (!parse_overflow(call, *at + 1, &operation->overflow)) return TAKEN_ERROR;
    if (*at >= call->count) return TAKEN_ALL;
    for (unsigned i = 0; i < COUNT_OF(actions); i++) {
        uint32_t end = *at + 1 + actions[i].arguments;
        if (end > call->count || !command_option(call, *at, actions[i].word)) continue;
        operation->action = (enum field_action)i;
        if (!parse_field(call, *at + 1, &operation->field)) return TAKEN_ERROR;
        if (i != FIELD_GET && !command_integer(call, end - 1, &operation->operand))
            return TAKEN_ERROR;
        *at = end;
        return TAKEN;
    }
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return TAKEN_ERROR;
}

/* A field of 64 bits that begins within a byte lies in 9 of them. */
enum { WINDOW_BYTES = 9 };

static unsigned __int128 load_window(struct bytes text, size_t at) {
    unsigned __int128 window = 0;
    for (size_t i = 0; i < WINDOW_BYTES; i++)
        window = window << 8 | (at + i < text.size ? (uint8_t)text.data[at + i] : 0u);
    return window;
}

/* How far a field stands above the window's lowest bit. */
static unsigned window_shift(const struct bit_field *field) {
    return WINDOW_BYTES * 8 - (unsigned)(field->offset & 7) - field->width;
}

static uint64_t field_mask(const struct bit_field *field) {
    return UINT64_MAX >> (64 - field->width);
}

static __int128 field_load(struct bytes text, const struct bit_field *field) {
    uint64_t value = (uint64_t)(load_window(text, field->offset >> 3) >> window_shift(field)) &
                     field_mask(field);
    unsigned spare = 64 - field->width;
    return field->is_signed ? (__int128)((int64_t)(value << spare) >> spare) : (__int128)value;
}

static void field_store(struct bytes text, const struct bit_field *field, __int128 value) {
    size_t at = field->offset >> 3;
    unsigned __int128 mask = (unsigned __int128)field_mask(field) << window_shift(field);
    unsigned __int128 window = load_window(text, at) & ~mask;
    window |= (unsigned __int128)value << window_shift(field) & mask;
    for (size_t i = 0; i < WINDOW_BYTES && at + i < text.size; i++)
        ((char *)text.data)[at + i] = (char)(window >> 8 * (WINDOW_BYTES - 1 - i));
}

/* Makes the value one that the field can hold; false if it can't and overflow is to fail. */
static bool fit_into_field(const struct field_operation *operation, __int128 *value) {
    const struct bit_field *field = &operation->field;
    __int128 max = (__int128)(field->is_signed ? field_mask(field) >> 1 : field_mask(field));
    __int128 min = field->is_signed ? -max - 1 : 0;
    if (*value >= min && *value <= max) return true;
    if (operation->overflow == OVERFLOW_FAIL) return false;
    if (operation->overflow == OVERFLOW_SATURATE) {
        /* Redis takes a number to be set that is very far below for one above. */
        bool is_far_below = operation->action == FIELD_SET && max - *value > INT64_MAX;
        *value = *value > max || is_far_below ? max : min;
        return true;
    }
    *value &= (__int128)field_mask(field);
    if (*value > max) *value -= (__int128)field_mask(field) + 1;
    return true;
}

/* Carries out SET or INCRBY and replies; false if the value does not fit. */
static bool change_field(struct command_call *call, struct bytes text,
                         const struct field_operation *operation) {
    const struct bit_field *field = &operation->field;
    __int128 old = field_load(text, field), value = old + operation->operand;
    bool sets = operation->action == FIELD_SET;
    /* To an unsigned field a negative number is a very large one. */
    if (sets)
        value = field->is_signed ? operation->operand : (__int128)(uint64_t)operation->operand;
    if (!fit_into_field(operation, &value)) {
        reply_null(call->reply);
        return false;
    }
    reply_integer(call->reply, (int64_t)(sets ? old : value));
    field_store(text, field, value);
    return true;
}

/* All operations are sound: how many there are, and the bytes that writing ones need, 0 if none
 * writes. False after an error reply. */
static bool check_operations(struct command_call *call, uint32_t *count, size_t *size) {
    struct field_operation operation = {0};
    uint32_t at = 2;
    *count = 0;
    *size = 0;
    for (;; (*count)++) {
        enum taken taken = take_operation(call, &at, &operation);
        if (taken != TAKEN) return taken == TAKEN_ALL;
        size_t end = ((operation.field.offset + operation.field.width - 1) >> 3) + 1;
        if (operation.action != FIELD_GET && end > *size) *size = end;
    }
}

static void run_operations(struct command_call *call, struct bytes text, bool grew) {
    struct field_operation operation = {0};
    uint64_t changes = 0, digest = text.size;
    for (uint32_t at = 2; take_operation(call, &at, &operation) == TAKEN;) {
        if (operation.action == FIELD_GET) {
            reply_integer(call->reply, (int64_t)field_load(text, &operation.field));
            continue;
        }
        __int128 before = field_load(text, &operation.field);
        bool is_done = change_field(call, text, &operation);
        __int128 value = field_load(text, &operation.field);
        digest = hash_chain(digest, (uint64_t)value);
        changes += is_done && (grew || value != before);
    }
    if (changes > 0 || grew)
        keyspace_changed(call, call->args[1], changes > 0 ? "setbit" : EVENT_NONE, digest);
}

static void run_bitfield(struct command_call *call) {
    uint32_t count;
    size_t size;
    bool grew = false;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text;
    if (!check_operations(call, &count, &size)) return;
    if (size == 0) keyspace_note_source(call, call->args[1]);
    if (size == 0 ? !read_text(call, call->args[1], scratch, &text)
                  : !open_text(call, size, 0, &text, &grew))
        return;
    reply_array(call->reply, count);
    run_operations(call, text, grew);
}

static void run_bitfield_ro(struct command_call *call) {
    uint32_t count;
    size_t size;
    if (!check_operations(call, &count, &size)) return;
    if (size > 0) {
        reply_error(call->reply, "ERR BITFIELD_RO only supports the GET subcommand");
        return;
    }
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text;
    if (!read_text(call, call->args[1], scratch, &text)) return;
    reply_array(call->reply, count);
    run_operations(call, text, false);
}

/* --- rows ----------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 23,
     .name = "setbit",
     .run = run_setbit,
     .growth = GROWTH_PADS,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "2.2.0",
     .complexity = "O(1), or O(N) if the string is padded with N zero bytes",
     .summary = "Write one bit of a string, and return its previous value",
     .arguments = "k:key#0 i:offset i:value"},
    {.id = 24,
     .name = "getbit",
     .run = run_getbit,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Read one bit of a string; bits beyond its end are 0",
     .arguments = "k:key#0 i:offset"},
    {.id = 25,
     .name = "bitcount",
     .run = run_bitcount,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "2.6.0",
     .complexity = "O(N) for a range of N bytes",
     .summary = "Count the 1 bits of a string, or of a range of it",
     .arguments = "k:key#0 b:index?(i:start i:end o:index_unit@7.0.0?(t:byte=BYTE t:bit=BIT))"},
    {.id = 26,
     .name = "bitpos",
     .run = run_bitpos,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "2.8.7",
     .complexity = "O(N) for the N bytes up to the match",
     .summary = "Search a string, or a range of it, for a 0 or a 1 bit",
     .arguments =
         "k:key#0 i:bit b:index?(i:start b:end_index?(i:end o:index_unit@7.0.0?(t:byte=BYTE "
         "t:bit=BIT)))"},
    {.id = 27,
     .name = "bitop",
     .run = run_bitop,
     .growth = GROWTH_COPIES,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 2, .last = -1, .step = 1},
     .key_flags = "OW UPDATE;RO ACCESS",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "2.6.0",
     .complexity = "O(K*N) for K sources of up to N bytes",
     .summary = "Combine strings bit by bit, and store the result",
     .arguments = "s:operation k:destkey#0 k:key#1*"},
    {.id = 28,
     .name = "bitfield",
     .run = run_bitfield,
     .growth = GROWTH_PADS,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .writes_with = "SET INCRBY",
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE VARIABLE_FLAGS",
     .key_notes = "GET only reads, while SET and INCRBY also write",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "3.2.0",
     .complexity = "O(1) per operation, plus any padding of the string",
     .summary = "Read, write and increment integers of any width at bit offsets of a string",
     .arguments = "k:key#0 o:operation?*(b:encoding_offset=GET(s:encoding i:offset) "
                  "b:write(o:wrap_sat_fail=OVERFLOW?(t:wrap=WRAP t:sat=SAT t:fail=FAIL) "
                  "o:write_operation(b:encoding_offset_value=SET(s:encoding i:offset i:value) "
                  "b:encoding_offset_increment=INCRBY(s:encoding i:offset i:increment))))"},
    {.id = 29,
     .name = "bitfield_ro",
     .run = run_bitfield_ro,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "bitmap",
     .group = "bitmap",
     .since = "6.0.0",
     .complexity = "O(1) per operation",
     .summary = "Read integers of any width at bit offsets of a string",
     .arguments = "k:key#0 b:encoding_offset=GET?*+(s:encoding i:offset)"},
};

const struct command_family bitmap_family = {commands, COUNT_OF(commands)};
