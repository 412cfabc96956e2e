/* last_run.c: see last_run.h. The file has a line for each field and one for `replicaof`. Then come
 * the two lines of struct instance, `imported_aof` and `restrictions`, which releases before
 * 0.23 ignore and drop, the instance's AOF, which 0.23 ignores and drops, and the release, which
 * 0.24 ignores and drops. */
#include "src/server/persistence/last_run.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/clock.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "src/server/persistence/aof_import.h"
#include "src/server/persistence/logged_changes.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/structures/source_state.h"

enum field {
    FIELD_DUMP, /* struct input.contents */
    FIELD_AOF,
    FIELD_INHERITS_DUMP,
    /* Modification times at a clean shutdown, otherwise 0. A dump with all data has 0 too. */
    FIELD_DUMP_WRITTEN,
    FIELD_IDENTITY_WRITTEN,
    FIELD_COUNT
};

/* What tells the instances apart that share a directory under Redis. Empty: not known. */
struct instance {
    char dump[FILE_PATH_SIZE], aof[2 * FILE_PATH_SIZE], address[2 * FILE_PATH_SIZE];
};

struct last_run {
    bool is_known, has_begun;
    uint64_t fields[FIELD_COUNT];
    char dump_name[FILE_PATH_SIZE]; /* as at start-up: the next start forgets a CONFIG SET */
    struct buffer source;           /* with a final zero byte */
    uint64_t source_epoch;          /* see last_run_source_epoch() */
    struct instance instance;       /* of the last run */
    uint64_t imported_aof;          /* its contents at the import; 0: none, or not known */
    uint8_t restrictions;           /* of REPLICAOF NO ONE; stored as their number */
    uint64_t release;               /* see last_run_release() */
    struct buffer stored;           /* the file's contents */
};

/* --- the inputs ------------------------------------------------------------------------------- */

struct input {
    uint64_t contents; /* a fingerprint that survives copying; 0: missing or empty */
    int64_t changed_ns;
};

static void add_file(struct input *input, const char *path) {
    struct known_dump file;
    if (!known_dumps_look(path, &file) || file.size == 0) return;
    input->contents += hash_chain(file.size, file.check);
    if (file.changed_ns > input->changed_ns) input->changed_ns = file.changed_ns;
}

static struct input find_dump(const struct server *server) {
    struct input input = {0};
    const char *name = server->last_run->dump_name;
    if (!own_files_have(name)) add_file(&input, name);
    return input;
}

static struct input find_aof(const struct server *server) {
    struct input input = {0};
    add_file(&input, CONFIG_STRING(&server->config, APPENDFILENAME));
    const char *folder = CONFIG_STRING(&server->config, APPENDDIRNAME);
    DIR *listing = opendir(folder);
    if (listing == NULL) return input;
    const char *prefix = CONFIG_STRING(&server->config, APPENDFILENAME);
    for (const struct dirent *entry; (entry = readdir(listing)) != NULL;) {
        char path[FILE_PATH_SIZE];
        if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
            strstr(entry->d_name + strlen(prefix), AOF_RETIRED_SUFFIX) == NULL &&
            (size_t)snprintf(path, sizeof(path), "%s/%s", folder, entry->d_name) < sizeof(path))
            add_file(&input, path);
    }
    closedir(listing);
    return input;
}

static uint64_t written_ns(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0) return 0;
    return (uint64_t)status.st_mtim.tv_sec * 1000000000 + (uint64_t)status.st_mtim.tv_nsec;
}

static bool has_written_since(int64_t since_ns) {
    DIR *listing = opendir(".");
    if (listing == NULL) return false;
    bool has_written = false;
    for (const struct dirent *entry; !has_written && (entry = readdir(listing)) != NULL;)
        has_written =
            own_files_are_state(entry->d_name) && written_ns(entry->d_name) > (uint64_t)since_ns;
    closedir(listing);
    return has_written;
}

/* Whether all files were copied, or got another owner, since the node's last write. Their times
 * then say nothing about one of them. */
static bool is_directory_touched(void) {
    struct known_dump identity;
    return known_dumps_look("node", &identity) && !has_written_since(identity.changed_ns - 1);
}

/* A power failure leaves no later write that could show that the node was still running. */
static bool is_before_boot(int64_t time_ns) {
    return time_ns / 1000000 < (int64_t)wall_clock_ms() - (int64_t)(clock_us() / 1000);
}

/* After a crash, the record is as old as the last start. A file that arrived during that run, such
 * as the output of a backup job, must not prevent the restart. */
static bool is_new(const struct last_run *run, enum field field, struct input input) {
    if (!run->is_known || input.contents == 0 || input.contents == run->fields[field]) return false;
    if (run->fields[FIELD_IDENTITY_WRITTEN] == 0)
        return !is_before_boot(input.changed_ns) && !has_written_since(input.changed_ns) &&
               !is_directory_touched();
    /* Deleting a part of an imported AOF changes its fingerprint too. */
    return field != FIELD_AOF || run->fields[field] == 0 || !has_written_since(input.changed_ns);
}

/* The newest backup has the same contents as the node's own dump, so only its modification time
 * reveals it. That time means nothing if the whole directory was copied. */
static bool has_arrived_since_exit(const struct server *server) {
    const struct last_run *run = server->last_run;
    const char *name = server->last_run->dump_name;
    struct input dump = find_dump(server);
    uint64_t identity_ns = run->fields[FIELD_IDENTITY_WRITTEN];
    uint64_t dump_ns = run->fields[FIELD_DUMP_WRITTEN];
    /* After a crash, the record lacks the dumps that the node itself has written. */
    bool may_be_own = identity_ns == 0 && known_dumps_judge(name) != DUMP_FOREIGN;
    if (!may_be_own && is_new(run, FIELD_DUMP, dump)) return true;
    return run->is_known && dump.contents != 0 && dump_ns != 0 && dump_ns != written_ns(name) &&
           identity_ns == written_ns("node") && !is_directory_touched();
}

/* Whether the dump is one from before a stop that has renamed it. A second pass of rsync or cp
 * leaves that in a copy of the directory, and tar keeps only whole seconds. */
static bool predates_renaming(const struct server *server, enum known_dump_change change) {
    char outdated[FILE_PATH_SIZE];
    const char *name = server->last_run->dump_name;
    if (!known_dumps_name_outdated(name, outdated) ||
        known_dumps_index(name, server->identity.cluster) == 0)
        return false;
    if (change == DUMP_ELSEWHERE)
        return written_ns(name) / 1000000000 <= written_ns(LAST_RUN_NAME) / 1000000000;
    return identity_known(&server->identity).count > 1 && written_ns(name) == written_ns(outdated);
}

/* Loading such a dump would change nothing. */
static bool has_all_writes(const struct server *server) {
    uint64_t index = known_dumps_index(server->last_run->dump_name, server->identity.cluster);
    return index != 0 &&
           !logged_changes_may_follow(server, index, COMMAND_WRITE | COMMAND_SCRIPTED);
}

bool last_run_has_new_dump(const struct server *server) {
    const char *name = server->last_run->dump_name;
    if (own_files_have(name) || known_dumps_judge(name) == DUMP_TAKEN) return false;
    enum known_dump_change change = known_dumps_find_change(name, server->identity.cluster);
    if (predates_renaming(server, change)) return false;
    bool has_arrived =
        known_dumps_judge_strictly(name) == DUMP_FOREIGN && has_arrived_since_exit(server);
    if (has_arrived && server->last_run->fields[FIELD_IDENTITY_WRITTEN] != 0) return true;
    return identity_known(&server->identity).count == 1 &&
           (has_arrived || change == DUMP_REPLACED) && !has_all_writes(server);
}

bool last_run_has_new_aof(const struct server *server) {
    return is_new(server->last_run, FIELD_AOF, find_aof(server));
}

/* FIELD_AOF would not do: it also records an AOF to which a Redis has added writes. */
void last_run_retire_aof(const struct server *server) {
    uint64_t imported = server->last_run->imported_aof;
    if (imported != 0 && find_aof(server).contents == imported) aof_import_retire(server);
}

void last_run_warn_of_aof(const struct server *server) {
    if (server->last_run->fields[FIELD_AOF] == 0) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "The AOF in %s is not updated, so a backup of it or a Redis that loads it lacks all "
             "later writes: back up %s after BGSAVE, and move the AOF away",
             server->directory, server->last_run->dump_name);
}

/* --- the instance ----------------------------------------------------------------------------- */

static void mask_controls(char *text) {
    for (; *text != '\0'; text++)
        if ((unsigned char)*text < ' ') *text = '?';
}

/* CONFIG SET may have changed dbfilename and the address. With the old name and the new address,
 * the record suits the next start whether or not the changes were written to the configuration. The
 * AOF's names count even without appendonly, so that switching it changes nothing. */
static struct instance own_instance(const struct server *server) {
    struct instance instance;
    const char *socket = CONFIG_STRING(&server->config, UNIXSOCKET);
    snprintf(instance.dump, sizeof(instance.dump), "dbfilename \"%.400s\"",
             server->last_run->dump_name);
    snprintf(instance.aof, sizeof(instance.aof),
             "appenddirname \"%.400s\", appendfilename \"%.400s\"",
             CONFIG_STRING(&server->config, APPENDDIRNAME),
             CONFIG_STRING(&server->config, APPENDFILENAME));
    snprintf(instance.address, sizeof(instance.address),
             "bind %.400s, port %lld, unixsocket \"%.400s\"", CONFIG_STRING(&server->config, BIND),
             (long long)config_own_port(&server->config), socket);
    mask_controls(instance.dump);
    mask_controls(instance.aof);
    mask_controls(instance.address);
    return instance;
}

bool last_run_check_instance(const struct server *server, struct buffer *error) {
    const struct instance *last = &server->last_run->instance, own = own_instance(server);
    bool has_own_dump = strcmp(last->dump, own.dump) != 0;
    bool has_own_aof = last->aof[0] != '\0' && strcmp(last->aof, own.aof) != 0;
    if (server->identity.phase != IDENTITY_VOTING || last->address[0] == '\0' ||
        !(has_own_dump || has_own_aof) || strcmp(last->address, own.address) == 0)
        return true;
    buffer_append_format(error,
                         "%s holds the data of another instance (%s, %s), and instances can't "
                         "share a directory: set dir to a new directory for this one, and move its "
                         "%s%s there. If it is the same instance, change the file names and "
                         "the address in two separate starts",
                         server->directory, has_own_dump ? last->dump : last->aof, last->address,
                         has_own_dump ? server->last_run->dump_name : "AOF",
                         has_own_dump ? " and any AOF" : "");
    return false;
}

/* --- the file --------------------------------------------------------------------------------- */

static void set_source(struct last_run *run, struct bytes source) {
    run->source.size = 0;
    buffer_append_bytes(&run->source, source);
    buffer_append_byte(&run->source, '\0');
    run->source_epoch = 0;
}

static bool load(struct last_run *run) {
    if (!text_file_read(LAST_RUN_NAME, &run->stored)) return errno == ENOENT;
    struct bytes rest = buffer_bytes(&run->stored), line;
    for (enum field field = 0; field < FIELD_COUNT; field++)
        if (!config_next_line(&rest, &line) || !number_parse_u64(line, &run->fields[field]))
            return false;
    if (config_next_line(&rest, &line)) set_source(run, line);
    struct instance *last = &run->instance;
    if (config_next_line(&rest, &line))
        snprintf(last->dump, sizeof(last->dump), "%.*s", (int)line.size, line.data);
    if (config_next_line(&rest, &line))
        snprintf(last->address, sizeof(last->address), "%.*s", (int)line.size, line.data);
    if (!config_next_line(&rest, &line) || !number_parse_u64(line, &run->imported_aof))
        run->imported_aof = 0;
    if (config_next_line(&rest, &line) && !bytes_equal(line, BYTES("0")))
        run->restrictions =
            RESTRICT_FLUSHES | (bytes_equal(line, BYTES("2")) ? RESTRICT_PROMOTED : 0);
    if (config_next_line(&rest, &line))
        snprintf(last->aof, sizeof(last->aof), "%.*s", (int)line.size, line.data);
    if (!config_next_line(&rest, &line) || !number_parse_u64(line, &run->release)) run->release = 0;
    if (!config_next_line(&rest, &line) || !number_parse_u64(line, &run->source_epoch))
        run->source_epoch = 0;
    return true;
}

static void store(struct server *server) {
    if (disk_files_are_deleted(server->disk) || config_is_memory_only(&server->config)) return;
    struct last_run *run = server->last_run;
    struct buffer text = {0};
    struct instance own = own_instance(server);
    for (enum field field = 0; field < FIELD_COUNT; field++)
        buffer_append_format(&text, "%" PRIu64 "\n", run->fields[field]);
    buffer_append_format(&text, "%s\n%s\n%s\n%" PRIu64 "\n%d\n", run->source.data, own.dump,
                         own.address, run->imported_aof, __builtin_popcount(run->restrictions));
    buffer_append_format(&text, "%s\n%d\n%" PRIu64 "\n", own.aof, LEVEL_NEWEST, run->source_epoch);
    bool is_stored =
        bytes_equal(buffer_bytes(&text), buffer_bytes(&run->stored)) ||
        durable_file_replace(LAST_RUN_NAME, buffer_bytes(&text), LAST_RUN_NAME ".new", 0600);
    if (is_stored) {
        buffer_clear(&run->stored);
        run->stored = text;
        return;
    }
    log_line(&server->log, LOG_LEVEL_WARNING, "Can't update %s/" LAST_RUN_NAME ": %s",
             server->directory, node_file_error(LAST_RUN_NAME, NULL).text);
    buffer_clear(&text);
}

static void find_files(struct server *server) {
    uint64_t *fields = server->last_run->fields;
    fields[FIELD_DUMP] = find_dump(server).contents;
    /* The imported files stay on record, because they may be copied in again. */
    if (!aof_import_is_retired(server)) fields[FIELD_AOF] = find_aof(server).contents;
    fields[FIELD_DUMP_WRITTEN] = fields[FIELD_IDENTITY_WRITTEN] = 0;
}

uint64_t last_run_release(void) {
    struct last_run run = {0};
    (void)load(&run);
    buffer_clear(&run.source);
    buffer_clear(&run.stored);
    return run.release;
}

void last_run_open(struct server *server) {
    struct last_run *run = server->last_run = memory_allocate_zeroed(sizeof(*run));
    snprintf(run->dump_name, sizeof(run->dump_name), "%s",
             CONFIG_STRING(&server->config, DBFILENAME));
    set_source(run, BYTES(""));
    if (config_is_memory_only(&server->config)) return;
    run->is_known = load(run) && server->identity.level >= LEVEL_OF_CONFIG_EDITS;
}

void last_run_begin(struct server *server) {
    struct last_run *run = server->last_run;
    if (!run->is_known || server->founded_now)
        set_source(run, CONFIG_BYTES(&server->config, REPLICAOF));
    if (config_is_memory_only(&server->config)) return;
    run->has_begun = true;
    if (server->redis_log == NULL) last_run_retire_aof(server); /* An import has tried already. */
    /* A restore or a recovery has really detached the node. */
    if (server->founded_now || identity_known(&server->identity).count <= 1) run->restrictions = 0;
    replica_restrict(server->replica, run->restrictions, true);
    bool had_dump = run->fields[FIELD_DUMP] != 0;
    find_files(server);
    store(server);
    if (!own_files_have(run->dump_name)) known_dumps_note_start(run->dump_name);
    if (had_dump && run->fields[FIELD_DUMP] == 0 && !server->founded_now)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "%s is missing, but this node keeps its data in the Raft log: to delete the "
                 "data, run FLUSHALL",
                 run->dump_name);
    last_run_warn_of_aof(server);
}

static bool is_outdated(const struct server *server, const char *name, uint64_t written_index) {
    uint64_t index = known_dumps_index(name, server->identity.cluster);
    return index == 0 || index < written_index;
}

/* A backup that was copied in keeps the name, so that the next start notices it. */
static void rename_outdated_dump(const struct server *server, uint64_t written_index) {
    char outdated[FILE_PATH_SIZE];
    const char *name = CONFIG_STRING(&server->config, DBFILENAME);
    if (known_dumps_judge(name) != DUMP_OWN || !is_outdated(server, name, written_index)) return;
    if (known_dumps_find_change(name, server->identity.cluster) == DUMP_REPLACED) return;
    (void)known_dumps_name_outdated(name, outdated);
    if (!file_move(name, outdated)) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Shutdown: renamed %s to %s, because it lacks the latest writes, which are in the "
             "Raft log. For a current dump, run hamok-server --dir %s --export FILE, or stop with "
             "SHUTDOWN SAVE",
             name, outdated, server->directory);
}

static void record_shutdown(struct server *server, struct last_run_end end) {
    struct last_run *run = server->last_run;
    last_run_retire_aof(server);
    if (end.renames_dump) rename_outdated_dump(server, end.written_index);
    find_files(server);
    run->fields[FIELD_IDENTITY_WRITTEN] = written_ns("node");
    if (run->fields[FIELD_DUMP] != 0 && is_outdated(server, run->dump_name, end.written_index)) {
        run->fields[FIELD_DUMP_WRITTEN] = written_ns(run->dump_name);
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Shutdown: %s may lack the latest writes, which are in the Raft log: use SHUTDOWN "
                 "SAVE if you copy that file",
                 run->dump_name);
    }
    store(server);
}

void last_run_close(struct server *server, struct last_run_end end) {
    struct last_run *run = server->last_run;
    if (run == NULL) return;
    if (end.is_clean && run->has_begun) record_shutdown(server, end);
    buffer_clear(&run->source);
    buffer_clear(&run->stored);
    memory_release(run);
}

const char *last_run_source(const struct server *server) {
    return server->last_run->source.data;
}

uint64_t last_run_source_epoch(const struct server *server) {
    return server->last_run->source_epoch;
}

void last_run_renew_source(struct server *server) {
    struct last_run *run = server->last_run;
    if (run->source.data[0] != '\0')
        run->source_epoch = storages_source(replica_storages(server->replica))->generation + 1;
    store(server);
}

void last_run_note_source(struct server *server, struct bytes source) {
    set_source(server->last_run, source);
    last_run_renew_source(server);
}

void last_run_restrict(struct server *server, uint8_t restrictions) {
    if (server->last_run->restrictions == restrictions) return;
    replica_restrict(server->replica, server->last_run->restrictions, false);
    replica_restrict(server->replica, restrictions, true);
    server->last_run->restrictions = restrictions;
    store(server);
}

void last_run_note_import(struct server *server) {
    if (config_is_memory_only(&server->config)) return; /* It inherits no save points. */
    struct last_run *run = server->last_run;
    run->fields[FIELD_INHERITS_DUMP] = find_dump(server).contents != 0;
    run->fields[FIELD_AOF] = find_aof(server).contents;
    run->imported_aof = server->redis_log != NULL ? run->fields[FIELD_AOF] : 0;
}

bool last_run_inherits_dump(const struct server *server) {
    return server->last_run->fields[FIELD_INHERITS_DUMP] != 0;
}
