/* withholding.c: removes lent elements from results that their gateway has no memory to read. It
 * could otherwise get no later result either. The gateway then declines those loans. */
#include "src/replica/remote/remote_internal.h"
#include "storages/core/keyspace/loans.h"

static void put_empty_letter(struct letter letter, struct buffer *out) {
    letter.channel = bytes_slice(letter.channel, 0, LOAN_HEAD_SIZE);
    letter.text.size = 0;
    size_t mark = result_begin(out, RESULT_LETTER);
    letter_put(&letter, out);
    result_end(out, mark);
}

size_t withhold_loans(char *results, size_t size) {
    struct buffer shorter = {0};
    char *end = results;
    bool is_lent = false; /* the next final result */
    for (struct wire wire = {.rest = bytes_of(results, size)}; wire.rest.size > 0;) {
        enum result_kind kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        struct letter letter;
        shorter.size = 0;
        if (kind == RESULT_LETTER && letter_read(body, &letter) && letter.kind == LETTER_LOAN) {
            put_empty_letter(letter, &shorter);
        } else if (kind == RESULT_LOAN) {
            result_put(&shorter, kind, bytes_slice(body, 0, LOAN_HEAD_SIZE));
            is_lent = true;
        } else if (is_lent && (kind == RESULT_REPLY || kind == RESULT_TOO_LARGE)) {
            result_put(&shorter, RESULT_TOO_LARGE, BYTES(""));
            is_lent = false;
        }
        struct bytes kept = shorter.size > 0
                                ? buffer_bytes(&shorter)
                                : bytes_of(body.data - RESULT_HEAD, RESULT_HEAD + body.size);
        memmove(end, kept.data, kept.size);
        end += kept.size;
    }
    buffer_clear(&shorter);
    return (size_t)(end - results);
}
