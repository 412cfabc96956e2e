/* disk.h: a disk in memory that loses what a real one may lose.
 *
 * It keeps the contract of raft/types/disk.h: each queue is in order. What is written is in
 * the "kernel" first; a sync makes it durable. simulated_disk_power_loss() decides for every sector
 * of 512 bytes that was written and not synced whether it is old or new; requests not completed
 * may have happened in part. simulated_disk_kill() is the end of the process alone: the kernel
 * keeps what it has, and a later loss of power may still take it: bytes, the growth of a file that
 * WRITEs have made, that file's name; and each change of a name by a call that was not completed,
 * be it CREATE, REPLACE, RENAME or REMOVE, for itself: the directory is as before or as after it.
 *
 * Time is virtual: a request completes once its seeded delay is over. Same seed and calls, same
 * disk. It outlives the nodes that use it. */
#pragma once

#include "raft/types/disk.h"

struct simulated_disk_config {
    uint64_t seed;
    uint64_t delay_min_us, delay_max_us; /* READs take a tenth, unsynced APPENDs a twentieth */
    uint32_t slow_per_mille;             /* requests that take slow_us more */
    uint64_t slow_us;
    uint32_t append_errors_per_mille, read_errors_per_mille; /* ERROR_IO */
    uint32_t file_errors_per_mille;                          /* likewise, of all other calls */
    uint64_t
        capacity_bytes; /* of all files; beyond it CREATE and WRITE say DISK_FULL; 0: endless */
    /* The size of the volume, which limits files like capacity_bytes. 0: none, and LIST reports no
     * free space. */
    uint64_t volume_bytes;
    bool replace_is_full; /* REPLACE says DISK_FULL: it needs room for a second file */
    bool rename_is_full;  /* RENAME does: the directory needs another block */
    bool lacks_links;     /* RENAME ignores `old` */
    bool is_serial;       /* the log's queues take turns */
};

struct simulated_disk;

struct simulated_disk *simulated_disk_create(const struct simulated_disk_config *config);
void simulated_disk_destroy(struct simulated_disk *disk); /* NULL is allowed. */
/* Faults and delays from now on; the seed is left alone. */
void simulated_disk_configure(struct simulated_disk *disk,
                              const struct simulated_disk_config *config);
/* Likewise, and what is under way takes no longer than with these either. Ends a hang. */
void simulated_disk_mend(struct simulated_disk *disk, const struct simulated_disk_config *config,
                         uint64_t now_us);
/* While a disk hangs, no request completes. The end of a process does not change that. */
void simulated_disk_hang(struct simulated_disk *disk, bool hangs);
/* It hangs, and holds a write of the log or the vote. */
bool simulated_disk_holds_log_write(const struct simulated_disk *disk);

void simulated_disk_submit(struct simulated_disk *disk, const struct disk_request *request,
                           uint64_t now_us);
/* Like disk_append_inline() of the server: carries out an APPEND without a sync at once, unless a
 * log queue has an open request or the disk hangs. False: submit it. */
bool simulated_disk_append_inline(struct simulated_disk *disk, const struct disk_request *request,
                                  struct disk_completion *completion);
/* The next completion that is due; what it points to is lent until the next call. */
bool simulated_disk_poll(struct simulated_disk *disk, uint64_t now_us,
                         struct disk_completion *completion);
/* When the next one is due; UINT64_MAX: none. */
uint64_t simulated_disk_deadline_us(const struct simulated_disk *disk);

/* Open requests are gone in both cases, wholly, in part or not at all. */
void simulated_disk_power_loss(struct simulated_disk *disk);
void simulated_disk_kill(struct simulated_disk *disk);

/* --- meddling ------------------------------------------------------------------------------- */

/* What a process would read; lent until the file changes. False: no such file. */
bool simulated_disk_file(const struct simulated_disk *disk, const char *name, struct bytes *bytes);
/* Likewise, but only what no power loss can take. */
bool simulated_disk_durable_file(const struct simulated_disk *disk, const char *name,
                                 struct bytes *bytes);
/* Changes bytes, or makes the file, behind everyone's back; durable at once. */
void simulated_disk_put(struct simulated_disk *disk, const char *name, uint64_t offset,
                        struct bytes bytes);
void simulated_disk_flip(struct simulated_disk *disk, const char *name, uint64_t offset,
                         uint8_t mask);
/* 0: there is none. Another file that takes the name has another one. */
uint64_t simulated_disk_file_id(const struct simulated_disk *disk, const char *name);
void simulated_disk_truncate(struct simulated_disk *disk, const char *name, uint64_t size);
void simulated_disk_remove(struct simulated_disk *disk, const char *name);
/* What the last REPLACE of this file took the place of is there again, or nothing is. */
void simulated_disk_undo_replace(struct simulated_disk *disk, const char *name);
/* All files; lent until the next call, or LIST. */
uint32_t simulated_disk_list(struct simulated_disk *disk, const struct disk_file **files);
/* All files as they are, durable, without open requests. */
struct simulated_disk *simulated_disk_copy(const struct simulated_disk *disk);
/* The same as a power loss could leave them now. The copy has no faults and no delays. */
struct simulated_disk *simulated_disk_copy_after_power_loss(const struct simulated_disk *disk,
                                                            uint64_t seed);

struct simulated_disk_figures {
    uint64_t appends, syncs, reads, creates, replaces, writes, power_losses, kills;
    uint64_t lost_sectors, kept_sectors, errors, full;
    uint64_t reuses; /* CREATEs that took an old file */
};
struct simulated_disk_figures simulated_disk_figures(const struct simulated_disk *disk);
