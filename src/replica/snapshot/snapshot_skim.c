/* snapshot_skim.c: see snapshot_skim.h. */
#include "src/replica/snapshot/snapshot_skim.h"

#include "base/crc64.h"
#include "base/memory.h"

enum { CHECKSUM_SIZE = 8 };

struct snapshot_skim {
    uint64_t size, fed;
    struct crc64 crc;
    uint64_t stored_checksum; /* the file's last bytes, which may come in several pieces */
    struct buffer head;       /* its first bytes */
};

struct snapshot_skim *snapshot_skim_create(uint64_t file_size) {
    struct snapshot_skim *skim = memory_allocate_zeroed(sizeof(*skim));
    skim->size = file_size;
    crc64_init(&skim->crc);
    return skim;
}

void snapshot_skim_destroy(struct snapshot_skim *skim) {
    if (skim == NULL) return;
    buffer_clear(&skim->head);
    memory_release(skim);
}

void snapshot_skim_feed(struct snapshot_skim *skim, struct bytes piece) {
    CHECK(piece.size <= skim->size - skim->fed);
    uint64_t checksum_at = skim->size > CHECKSUM_SIZE ? skim->size - CHECKSUM_SIZE : 0;
    struct bytes summed =
        bytes_slice(piece, 0, skim->fed < checksum_at ? checksum_at - skim->fed : 0);
    crc64_add(&skim->crc, summed);
    for (size_t i = summed.size; i < piece.size; i++)
        skim->stored_checksum |= (uint64_t)(uint8_t)piece.data[i]
                                 << 8 * (skim->fed + i - checksum_at);
    buffer_append_bytes(&skim->head, bytes_slice(piece, 0, SNAPSHOT_HEAD_SIZE - skim->head.size));
    skim->fed += piece.size;
}

bool snapshot_skim_is_intact(const struct snapshot_skim *skim) {
    CHECK(skim->fed == skim->size);
    return skim->size > CHECKSUM_SIZE && skim->crc.sum == skim->stored_checksum;
}

enum error snapshot_skim_head(const struct snapshot_skim *skim, struct snapshot_head *head) {
    CHECK(skim->fed == skim->size);
    return snapshot_head_peek(buffer_bytes(&skim->head), head);
}
