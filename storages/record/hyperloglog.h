/* hyperloglog.h: an estimate of how many different elements were added, in 12 KiB at most: the
 * strings behind PFADD.
 *
 * A value has Redis's bytes, since GET shows them and SET takes them:
 *
 *      4 bytes  "HYLL"
 *      1        form: 0 dense, 1 sparse
 *      3        not used, and kept
 *      8        the last count; its highest bit says that it is outdated
 *               16384 registers
 *
 * Each element belongs to one register, which keeps the longest row of zero bits that the hash of
 * one of its elements began with, plus one. Dense registers have 6 bits each, from the lowest bit
 * of the first byte on. The sparse form is a row of runs of equal registers:
 *
 *     00nnnnnn            n + 1 of 0
 *     01nnnnnn nnnnnnnn   n + 1 of 0
 *     1vvvvvnn            n + 1 of v + 1
 *
 * How runs are cut follows Redis step by step, so equal commands give equal bytes.
 *
 * Pure. Values come from clients too: whatever they hold is refused or taken, never trusted.
 * Ownership: functions that change a value may make it longer or shorter, but for a dense one,
 * whose bytes change in place: so its buffer may be lent. */
#pragma once

#include "base/buffer.h"
#include "storages/record/record_kernels.h"

enum { HYPERLOGLOG_REGISTERS = 16384 };

/* Whether these bytes may be a value: the head is one, and the size of a dense one is right. The
 * other functions require it. */
bool hyperloglog_is_one(struct bytes value);
bool hyperloglog_is_sparse(struct bytes value);

/* Appends an empty value. */
void hyperloglog_begin(struct buffer *value);

/* CORRUPT: the runs do not make up the registers. The value may have been changed in part. */
enum hyperloglog_outcome { HYPERLOGLOG_SAME, HYPERLOGLOG_CHANGED, HYPERLOGLOG_CORRUPT };

/* A sparse value that would have more than `sparse_size_max` bytes by it becomes dense. */
enum hyperloglog_outcome hyperloglog_add(struct buffer *value, struct bytes element,
                                         uint64_t sparse_size_max) MUST_USE;
/* Whether hyperloglog_add() would return HYPERLOGLOG_SAME. */
bool hyperloglog_covers(struct bytes value, struct bytes element);
/* Gives a register this value, 1 to 63, unless it has a higher one. */
enum hyperloglog_outcome hyperloglog_raise(struct buffer *value, uint32_t index, uint8_t to,
                                           uint64_t sparse_size_max) MUST_USE;
/* Where the last search among a value's runs has ended. Zeroed, it is their start. */
struct hyperloglog_place {
    size_t offset;  /* of a run, from the first one */
    uint32_t first; /* register of that run */
};
/* The same as hyperloglog_raise(), but rising indexes need only one pass over the runs. Between
 * calls with the same place, nothing else may change the value. */
enum hyperloglog_outcome hyperloglog_raise_from(struct buffer *value,
                                                struct hyperloglog_place *place, uint32_t index,
                                                uint8_t to, uint64_t sparse_size_max) MUST_USE;
/* False if it is corrupt; then it is unchanged. */
bool hyperloglog_make_dense(struct buffer *value) MUST_USE;

/* Raises each register to the value's, which makes it the union's; false if the value is corrupt.
 */
bool hyperloglog_merge(const struct record_kernels *kernels,
                       uint8_t registers[HYPERLOGLOG_REGISTERS], struct bytes value) MUST_USE;
/* Makes the value dense, with exactly these registers. */
void hyperloglog_store_dense(const struct record_kernels *kernels, struct buffer *value,
                             const uint8_t registers[HYPERLOGLOG_REGISTERS]);
uint32_t hyperloglog_count_equal(const uint8_t registers[HYPERLOGLOG_REGISTERS], uint8_t value);
/* How many elements there were, about. */
uint64_t hyperloglog_estimate(const uint8_t registers[HYPERLOGLOG_REGISTERS]);

/* The count that the value keeps; false if it is outdated. */
bool hyperloglog_stored_count(struct bytes value, uint64_t *count);
void hyperloglog_store_count(char *value, uint64_t count);
void hyperloglog_outdate_count(char *value);

/* The runs of a sparse value as text: "Z:9000 v:2,1 z:20". */
void hyperloglog_print_runs(struct bytes value, struct buffer *text);
