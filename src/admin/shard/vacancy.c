/* vacancy.c: see vacancy.h. */
#include "src/admin/shard/vacancy.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/time_text.h"
#include "src/admin/backup/directory.h"
#include "src/admin/client/request.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/restore/dump.h"
#include "src/admin/restore/split.h"
#include "src/admin/terminal.h"

enum { BATCH_KEYS = 1000, BATCH_BYTES = 512 << 10, PATIENCE_MS = 60 * 1000, PROGRESS_MS = 2000 };

static struct {
    const char *backup; /* or NULL */
    const char *ranges; /* that `file` has */
    struct bytes file, facts;
    struct remote holder;
} vacancy;

static const char *setting(const struct membership *cluster, const char *name) {
    return membership_setting(cluster, view_data_node(&cluster->group), name);
}

static long long fact(const char *name) {
    return text_number(text_field(vacancy.facts, name));
}

struct bytes vacancy_ranges(const struct view *view) {
    for (size_t i = 0; i < view->shard_count; i++) {
        const struct answer *reporter = view->shards[i].reporter;
        if (reporter != NULL && answer_field(reporter, "cluster_held_ranges").size > 0)
            return answer_field(reporter, "cluster_vacant_ranges");
    }
    return BYTES("");
}

/* --- The checks ------------------------------------------------------------------------------- */

static void split(const struct membership *cluster, const char *ranges) {
    if (vacancy.ranges != NULL && strcmp(vacancy.ranges, ranges) == 0) return;
    struct dump_rules rules = {setting(cluster, "rdb-version-check"), "1gb", "0"};
    FILE *file = tmpfile();
    if (file == NULL) fail("make room in /tmp", "cannot create a file: %s", strerror(errno));
    struct split_part part = {bytes_of_text(ranges), fileno(file)};
    const char *facts = split_backup(vacancy.backup, &part, 1, rules.version_check) &&
                                lseek(part.fd, 0, SEEK_SET) == 0
                            ? dump_check(vacancy.backup, part.fd, rules, NULL)
                            : NULL;
    struct stat status;
    void *data = facts == NULL || fstat(part.fd, &status) != 0
                     ? MAP_FAILED
                     : mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, part.fd, 0);
    if (data == MAP_FAILED)
        fail("remove that cause, or name another backup", "cannot read the slots %s from %s",
             ranges, vacancy.backup);
    fclose(file);
    vacancy.ranges = ranges;
    vacancy.facts = bytes_of_text(facts);
    vacancy.file = bytes_of(data, (size_t)status.st_size);
}

static bool is_holder(const struct shard *shard) {
    return shard->reporter != NULL && answer_field(shard->reporter, "cluster_held_ranges").size > 0;
}

/* On its fullest node, with a margin against eviction. The keys of an interrupted run will be
 * deleted, so for a holder only the keys that it serves count. */
static int64_t free_bytes(const struct view *view, const struct shard *shard) {
    int64_t least = INT64_MAX;
    for (size_t i = shard->first; i < shard->first + shard->count; i++) {
        const struct node *node = &view->nodes[i];
        int64_t used = is_holder(shard) ? text_number(text_part(shard->line, "data_bytes"))
                                        : node->memory_bytes;
        int64_t left = node->memory_limit_bytes / 10 * 9 - used;
        if (node->serves && !node->is_witness && left < least) least = left;
    }
    return least;
}

/* The holder of an interrupted run, or else the shard with the most free memory. */
static size_t find_heir(const struct view *view) {
    const struct shard *best = NULL;
    for (const struct shard *shard = view->shards; shard < view->shards + view->shard_count;
         shard++) {
        if (is_holder(shard)) return (size_t)(shard - view->shards);
        if (shard->serves && shard->reporter != NULL &&
            (best == NULL || free_bytes(view, shard) > free_bytes(view, best)))
            best = shard;
    }
    return best == NULL ? 0 : (size_t)(best - view->shards);
}

/* Only a standalone port has the databases above 0. */
static struct address holder_address(const struct membership *cluster) {
    const struct answer *answer = view_data_node(&cluster->group)->answer;
    struct address address = answer->address;
    if (fact("highest_database") <= 0 || !answer_has(answer, "redis_mode", "cluster"))
        return address;
    const char *name = answer->has_tls ? "standalone-tls-port" : "standalone-port";
    address.port = (uint16_t)text_number(bytes_of_text(setting(cluster, name)));
    if (address.port == 0)
        fail(formatted("set %s on the data nodes", name),
             "the backup has keys in a database above 0, which needs a standalone port");
    return address;
}

void vacancy_prepare(struct membership *cluster, const char *backup, const char *ranges) {
    membership_choose(cluster, find_heir(&cluster->view));
    if (backup == NULL || ranges[0] == '\0') return;
    vacancy.backup = dump_find(backup);
    if (vacancy.backup == NULL) misuse("save it to a file first", "--from cannot read a pipe");
    split(cluster, ranges);
    struct backup_description description = backup_describe(backup);
    progress("%s has %lld keys in the slots %s.", backup, fact("keys"), ranges);
    if (description.time_ms > 0)
        progress("It was taken at %s.", time_text_of(description.time_ms).text);
    if (restore_find_origin(&cluster->view, &description) == ORIGIN_OTHER_CLUSTER)
        progress("Warning: it comes from another cluster (%.*s).", SPAN(description.addresses));
    (void)holder_address(cluster);
    if (fact("memory_bytes") > free_bytes(&cluster->view, cluster->group.shards))
        fail(formatted("raise maxmemory with CONFIG SET on each data node of a shard, or first add "
                       "an empty shard: %s",
                       HAMOK("shard", "add", "HOST,...", "--no-rebalance")),
             "no shard has room for these %lld MB", megabytes(fact("memory_bytes")));
}

/* --- The load --------------------------------------------------------------------------------- */

/* Turns to the node that serves now. An error that would last ends the program. */
static void recover_from(struct membership *cluster, const char *error, int64_t deadline_ms) {
    bool lasts = vacancy.holder.failure > FAILURE_FOREIGN && !request_is_temporary(error);
    do {
        if (lasts || !membership_refresh(cluster, deadline_ms))
            fail("remove that cause, and repeat the command", "the slots stay vacant: %s", error);
    } while (!cluster->group.shards->serves || !view_data_node(&cluster->group)->serves);
    struct address address = holder_address(cluster);
    remote_disconnect(&vacancy.holder);
    vacancy.holder.endpoint = target_endpoint(&cluster->target, &address);
}

/* An error that contains `excuse` means that an earlier attempt has succeeded. */
static void call(struct membership *cluster, const char *const *words, const char *excuse) {
    int64_t deadline_ms = connection_now_ms() + PATIENCE_MS;
    while (remote_try(&vacancy.holder, words) == NULL) {
        if (excuse != NULL && strstr(vacancy.holder.error, excuse) != NULL) return;
        recover_from(cluster, vacancy.holder.error, deadline_ms);
    }
}

/* Queues the next keys, and returns the number of requests. */
static size_t send_batch(struct dump_scan *scan, struct dump_key *key, long long *sent) {
    size_t count = 0;
    uint64_t db = UINT64_MAX;
    for (size_t bytes = 0; count < BATCH_KEYS && bytes < BATCH_BYTES && dump_scan_key(scan, key);
         count++, ++*sent) {
        char number[24];
        if (key->db != db && fact("highest_database") > 0) {
            snprintf(number, sizeof(number), "%llu", (unsigned long long)(db = key->db));
            connection_send_words(vacancy.holder.connection, WORDS("SELECT", number));
            count++;
        }
        snprintf(number, sizeof(number), "%lld", (long long)key->expiry_ms);
        const struct bytes words[] = {BYTES("RESTORE"),      buffer_bytes(&key->name),
                                      bytes_of_text(number), buffer_bytes(&key->payload),
                                      BYTES("REPLACE"),      BYTES("ABSTTL"),
                                      BYTES("VACANT")};
        connection_send(vacancy.holder.connection, words, COUNT_OF(words));
        bytes += key->payload.size;
    }
    return count;
}

/* Returns the first error, or NULL. */
static const char *receive_batch(size_t count) {
    struct remote *holder = &vacancy.holder;
    for (; count > 0; count--) {
        const redisReply *reply = connection_receive(holder->connection, PATIENCE_MS);
        if (reply != NULL && reply->type != REDIS_REPLY_ERROR) continue;
        holder->failure = reply != NULL ? FAILURE_REFUSED : FAILURE_NETWORK;
        return formatted("%s", reply != NULL ? reply->str : connection_error(holder->connection));
    }
    return NULL;
}

static void load(struct membership *cluster) {
    static struct dump_key key; /* reachable for a leak checker */
    struct dump_scan scan = {.unread = vacancy.file};
    long long sent = 0;
    (void)dump_scan_head(&scan);
    int64_t shown_ms = connection_now_ms(), deadline_ms = shown_ms + PATIENCE_MS;
    for (size_t count = 1; count > 0;) {
        struct dump_scan before = scan;
        long long sent_before = sent;
        if (vacancy.holder.connection == NULL) call(cluster, WORDS("PING"), NULL);
        count = send_batch(&scan, &key, &sent);
        const char *error = receive_batch(count);
        if (error != NULL) {
            recover_from(cluster, error, deadline_ms);
            scan = before;
            sent = sent_before;
            continue;
        }
        deadline_ms = connection_now_ms() + PATIENCE_MS;
        if (connection_now_ms() - shown_ms < PROGRESS_MS) continue;
        shown_ms = connection_now_ms();
        progress("Loaded %lld keys so far", sent);
    }
    if (scan.problem != NULL) fail("name another backup", "the file %s", scan.problem);
}

static void open_slots(struct membership *cluster, const char *ranges) {
    struct buffer words = {};
    buffer_append(&words, (const char *[]){"CLUSTER", "ADDSLOTSRANGE"}, 2 * sizeof(char *));
    struct bytes range, slot;
    for (struct bytes rest = bytes_of_text(ranges); text_split(&rest, ' ', &range);)
        while (text_split(&range, '-', &slot))
            buffer_append(&words, &(const char *){formatted("%.*s", SPAN(slot))}, sizeof(char *));
    buffer_append(&words, &(const char *){NULL}, sizeof(char *));
    call(cluster, (const char *const *)words.data, "'cluster|addslotsrange' is not supported");
    buffer_clear(&words);
}

static void end_holding(struct membership *cluster, const char *ranges) {
    if (vacancy.backup != NULL) split(cluster, ranges);
    struct address address = holder_address(cluster);
    vacancy.holder = (struct remote){target_endpoint(&cluster->target, &address), PATIENCE_MS};
    call(cluster, WORDS("CLUSTER", "CLAIMSLOTS", "DISCARD", "NONE"), NULL);
    if (vacancy.backup != NULL) load(cluster);
    open_slots(cluster, ranges);
    remote_clear(&vacancy.holder);
    progress("The shard of %s serves the slots %s, with %lld keys", address.host, ranges,
             vacancy.backup != NULL ? fact("keys") : 0);
}

void vacancy_end(struct membership *cluster) {
    const struct view *view = &cluster->view;
    for (int64_t deadline_ms = connection_now_ms() + PATIENCE_MS;;) {
        bool is_served = true;
        for (size_t i = 0; i < view->shard_count; i++) {
            const struct shard *shard = &view->shards[i];
            is_served &= shard->serves && shard->reporter != NULL &&
                         answer_has(shard->reporter, "cluster_slots_unavailable", "0");
            if (!shard->serves || !is_holder(shard)) continue;
            membership_choose(cluster, i);
            struct bytes held = answer_field(shard->reporter, "cluster_held_ranges");
            end_holding(cluster, formatted("%.*s", SPAN(held)));
            deadline_ms = connection_now_ms() + PATIENCE_MS;
            break;
        }
        if (is_served && vacancy.backup != NULL && vacancy.holder.endpoint.address.port == 0)
            fail("repeat the command without --from",
                 "the shard was given up without a backup before, so no keys can be loaded");
        if (is_served) return;
        if (!membership_refresh(cluster, deadline_ms))
            fail(request_advice(), "some slots are not served yet");
    }
}
