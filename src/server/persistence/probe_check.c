/* probe_check.c: see probe_check.h. The log is searched only at the first start of a build that
 * differs, or if the record is lost. */
#include "src/server/persistence/probe_check.h"
#include "src/server/disk/known_dumps.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "src/replica/state/batch.h"
#include "src/replica/state/snapshot.h"
#include "src/server/history/history.h"
#include "src/server/os/file_access.h"
#include "src/server/persistence/offline_log.h"
#include "src/server/persistence/probe_file.h"

struct script_search {
    const struct command_registry *registry;
    bool (*matches)(const char *image, const struct command_registry *registry);
    uint64_t snapshot_index;
    uint64_t last_covered; /* the last matching entry that the snapshot includes; 0: none */
    bool has_entries;
    uint64_t first_replayed; /* the first one after the snapshot; 0: none */
};

static struct probe_record with_own_probes(struct probe_record record,
                                           const struct server *server) {
    memset(record.probes, 0, sizeof(record.probes));
    for (uint32_t i = 0; i < HANDSHAKE_PROBES && i < LEVEL_NEWEST; i++) {
        uint32_t level = LEVEL_NEWEST - i;
        record.probes[level] = server->script_probes[level % HANDSHAKE_PROBES];
    }
    return record;
}

static bool compute_alike(const struct probe_record *one, const struct probe_record *other) {
    for (uint32_t level = 0; level <= LEVEL_NEWEST; level++) {
        bool is_known = one->probes[level] != 0 && other->probes[level] != 0;
        if (is_known && one->probes[level] != other->probes[level]) return false;
    }
    return true;
}

static bool inspect_entry(void *context, const char *image) {
    struct script_search *search = context;
    search->has_entries = true;
    if (!search->matches(image, search->registry)) return true;
    if (entry_index(image) <= search->snapshot_index)
        search->last_covered = entry_index(image);
    else
        search->first_replayed = entry_index(image);
    return search->first_replayed == 0;
}

static const char *steps_to_snapshot(const struct server *server) {
    return config_is_witness(&server->config)
               ? "CLIENT PAUSE 600000 WRITE on a data node, and here RAFT SNAPSHOT"
               : "CLIENT PAUSE 600000 WRITE, SAVE";
}

#define OR_REPLACE                                                                                 \
    "If the other nodes serve already, start this one with an empty directory instead, and "       \
    "replace it with RAFT ADD ... REPLACE (see " ARCHITECTURE_MANUAL_PAGE ")"

/* The record would attribute the missing entries to this architecture, should they come back. */
static bool refuse_incomplete_log(const struct server *server, const char *previous,
                                  struct buffer *error) {
    buffer_append_format(error,
                         "the Raft log in %s was written on %s, and is corrupt or incomplete: copy "
                         "the whole directory again. " OR_REPLACE,
                         server->directory, previous);
    return false;
}

static bool change_architecture(struct server *server, const char *previous,
                                uint64_t first_replayed, struct buffer *error) {
    if (first_replayed == 0) {
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "The data directory was last used on %s. No command that depends on the "
                 "architecture has to be replayed, so the data is unchanged",
                 previous);
        return true;
    }
    buffer_append_format(error,
                         "the Raft log in %s was written on %s, and this architecture could "
                         "compute other results from index %" PRIu64 " on: start the node on %s, "
                         "run %s and SHUTDOWN, then move it and run CLIENT UNPAUSE. " OR_REPLACE,
                         server->directory, previous, first_replayed, previous,
                         steps_to_snapshot(server));
    return false;
}

static struct offline_log_report search_log(const struct server *server,
                                            struct script_search *search) {
    search->registry = server->registry;
    search->snapshot_index = known_dumps_index(SNAPSHOT_NAME, NULL);
    return offline_log_visit(
        &server->identity, search->snapshot_index,
        (struct offline_log_visitor){.visit = inspect_entry, .context = search});
}

static bool is_accepted(const struct server *server, const struct probe_record *own) {
    char probe[sizeof("12345678")];
    snprintf(probe, sizeof(probe), "%08x", own->probes[LEVEL_NEWEST]);
    return strcmp(CONFIG_STRING(&server->config, LUA_ACCEPT_PROBE), probe) == 0;
}

/* Any build may have written this log. The releases opened such a directory, so theirs still open.
 */
static bool take_over_unrecorded(struct server *server, const struct probe_record *own,
                                 enum error problem, struct buffer *error) {
    const char *state = problem == ERROR_NOT_FOUND ? "missing" : "corrupt";
    struct script_search search = {.matches = batch_depends_on_architecture};
    (void)search_log(server, &search); /* The recovery reports an unreadable log. */
    if (search.first_replayed == 0) return true;
    if (server->identity.level < LEVEL_OF_PROBE_RECORDS || is_accepted(server, own)) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "%s/" PROBE_FILE_NAME " is %s. If the Raft log was written on "
                 "another architecture, the data may change from index %" PRIu64 " on",
                 server->directory, state, search.first_replayed);
        return true;
    }
    buffer_append_format(error,
                         "%s/" PROBE_FILE_NAME " is %s, and another architecture "
                         "or Lua could compute other results from index %" PRIu64 " on: restore "
                         "that file, or, if this machine and build wrote the Raft log, start once "
                         "with --lua-accept-probe %08x",
                         server->directory, state, search.first_replayed,
                         own->probes[LEVEL_NEWEST]);
    return false;
}

/* Decides whether this build may take the directory over from one that computes differently.
 * `architecture` is that build's, or NULL if only its Lua differs. */
static bool take_over(struct server *server, const char *architecture, struct probe_record *own,
                      struct buffer *error) {
    struct script_search search = {.matches = architecture != NULL ? batch_depends_on_architecture
                                                                   : batch_has_script};
    struct offline_log_report log = search_log(server, &search);
    /* The recovery uses only the intact part of a corrupt log, and that part was searched. */
    if (log.error != ERROR_NONE && log.error != ERROR_DAMAGED) {
        buffer_append_format(error, "can't search the Raft log in %s for scripts: %s",
                             server->directory, log.problem);
        return false;
    }
    if (search.last_covered > own->foreign_script_index)
        own->foreign_script_index = search.last_covered;
    if (architecture != NULL) {
        if (log.error != ERROR_NONE || (!search.has_entries && log.start.index == 0))
            return refuse_incomplete_log(server, architecture, error);
        uint64_t covered = search.snapshot_index;
        probe_record_begin_period(own, covered > log.start.index ? covered : log.start.index);
        return change_architecture(server, architecture, search.first_replayed, error);
    }
    if (search.first_replayed == 0) {
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This build's Lua computes differently from the previous one's. No script has to "
                 "be replayed, so the data is unchanged");
        return true;
    }
    if (is_accepted(server, own)) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Replaying scripts with a Lua that computes differently, as lua-accept-probe "
                 "allows: the data may change from index %" PRIu64 " on",
                 search.first_replayed);
        return true;
    }
    buffer_append_format(error,
                         "this build's Lua computes differently from the one that ran the scripts "
                         "in the Raft log in %s (from index %" PRIu64 "): start the previous build "
                         "with its libraries, run %s and SHUTDOWN, "
                         "then start this build; or accept that the data may change with "
                         "--lua-accept-probe %08x",
                         server->directory, search.first_replayed, steps_to_snapshot(server),
                         own->probes[LEVEL_NEWEST]);
    return false;
}

bool probe_check(struct server *server, uint64_t *foreign_script_index, struct buffer *error) {
    struct probe_record stored;
    enum error problem = probe_file_read(&server->identity, &stored);
    if (problem == ERROR_IO) {
        buffer_append_format(error, "can't read %s/" PROBE_FILE_NAME ": %s", server->directory,
                             node_file_error(PROBE_FILE_NAME, "repair the disk").text);
        return false;
    }
    struct probe_record own = with_own_probes(stored, server);
    bool is_unrecorded = problem != ERROR_NONE && server->identity.phase == IDENTITY_VOTING;
    if (is_unrecorded && !take_over_unrecorded(server, &own, problem, error)) return false;
    if (own.period_count == 0) probe_record_begin_period(&own, 0);
    const char *architecture = probe_record_other_architecture(&stored, UINT64_MAX);
    bool is_alike = architecture == NULL && compute_alike(&stored, &own);
    if (!is_alike && !take_over(server, architecture, &own, error)) return false;
    *foreign_script_index = own.foreign_script_index;
    for (uint32_t i = 1; i < own.period_count; i++)
        history_pin_snapshot(server->history, own.periods[i].after_index);

    if (is_alike && stored.period_count > 0 &&
        memcmp(stored.probes, own.probes, sizeof(own.probes)) == 0)
        return true;
    if (probe_file_write(&server->identity, &own)) return true;
    if (!is_alike) { /* The file would attribute this build's scripts to the previous one. */
        buffer_append_format(error, "can't write %s/" PROBE_FILE_NAME ": %s", server->directory,
                             node_file_error(PROBE_FILE_NAME, "free disk space").text);
        return false;
    }
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Can't write %s/" PROBE_FILE_NAME ": %s. The next start tries again",
             server->directory, node_file_error(PROBE_FILE_NAME, NULL).text);
    return true;
}
