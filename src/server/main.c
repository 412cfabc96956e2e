/* main.c: hamok-server: arguments, directives, the directory, then the server. Whatever is wrong at
 * start ends with one line on standard error and status 1. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <syslog.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/server/cluster/profiles.h"
#include "src/server/commands/user_validator.h"
#include "src/server/config/config_file.h"
#include "src/server/config/config_print.h"
#include "src/server/config/daemon.h"
#include "src/server/config/secret_files.h"
#include "src/server/config/stdin_watch.h"
#include "src/server/control/control.h"
#include "src/server/control/directive_check.h"
#include "src/server/disk/own_files.h"
#include "src/server/export/check_dump.h"
#include "src/server/export/convert_dump.h"
#include "src/server/export/export.h"
#include "src/server/export/export_options.h"
#include "src/server/export/merge_dumps.h"
#include "src/server/os/crash.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/init_process.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/system_memory.h"
#include "src/server/os/version.h"
#include "src/server/persistence/memory_only.h"
#include "src/server/server.h"
#include "storages/core/keyspace/compatibility.h"

/* Whether the program was started through a link with this name. */
static bool is_called(const char *name) {
    return strcmp(program_invocation_short_name, name) == 0;
}

/* Tools that run redis-server parse its line. The version is the one that a new cluster reports. */
static int print_version(void) {
    const char *reported = compatibility_version(true).text;
    if (is_called("redis-server") || is_called("valkey-server"))
        printf("%s server v=%s sha=00000000:0 malloc=%s bits=64 build=%s hamok=%s\n",
               is_called("redis-server") ? "Redis" : "Valkey", reported, memory_allocator(),
               version_commit(), HAMOK_VERSION);
    else
        printf("Hamok server v=%s redis=%s malloc=%s bits=64 commit=%s\n", HAMOK_VERSION, reported,
               memory_allocator(), version_commit());
    return 0;
}

static int print_help(void) {
    printf("hamok-server: a Redis-compatible server that replicates its data with Raft\n\n"
           "Usage: hamok-server [/path/to/redis.conf] [--directive value ...] [-]\n"
           "       hamok-server - (read the configuration from standard input)\n"
           "       hamok-server [/path/to/redis.conf] [--directive value ...] --check-config\n"
           "       hamok-server --dir DIR --export FILE [--skip INDEX[:RECORD],...]\n"
           "                    [--until TIME | --until-index N | --before INDEX[:RECORD] |\n"
           "                     --restore-point ID]\n"
           "       hamok-server --dir DIR --list\n"
           "       hamok-server --dir DIR --recover [--confirm INDEX] [--supersede ID]\n"
           "                    [--skip INDEX[:RECORD],...]\n"
           "       hamok-server --check-dump FILE [--rdb-version-check strict]\n"
           "       hamok-server --convert-dump IN OUT --for valkey|redis-7.0|redis-8\n"
           "                    [--keep-modules json|bloom|search|timeseries|all]\n"
           "                    [--drop-modules] [--rdb-version-check strict]\n"
           "       hamok-server --merge-dumps OUT IN...\n"
           "       hamok-server --print-secret FILE\n"
           "       hamok-server --print-config FILE [witness]\n"
           "       hamok-server --print-directive NAME FILE...\n"
           "       hamok-server -v or --version\n"
           "       hamok-server -h or --help\n\n"
           "Examples:\n"
           "  hamok-server                             run a single node on port 6379\n"
           "  hamok-server --port 7001 --dir /var/lib/hamok\n"
           "  hamok-server /etc/redis/redis.conf --loglevel verbose\n"
           "  hamok-server --dir n1 --export dump.rdb  export a node's data\n"
           "  hamok-server --dir n1 --list             find a FLUSHALL in the history\n"
           "  hamok-server --dir n1 --export dump.rdb --until 2023-11-14T22:13:20Z\n"
           "                                           export the data as it was at that time\n"
           "  hamok-server --dir n1 --recover          make the survivor of a lost quorum a\n"
           "                                           cluster of one (asks for --confirm)\n\n"
           "Clusters:\n"
           "  hamok-init h1 h2 h3                      write a complete set-up with TLS\n"
           "  hamok-server --cluster h1:6379,h2:6379,h3:6379 \\\n"
           "      --raft-secret \"$SECRET\" --requirepass \"$PASSWORD\"\n"
           "                                           or run this on h1, h2 and h3\n"
           "  hamok-server --join h1:6379 --raft-secret \"$SECRET\" --requirepass \"$PASSWORD\"\n"
           "                                           add a node to a running cluster\n\n"
           "  All nodes need the same raft-secret, such as the output of openssl rand -hex 32.\n"
           "  They connect to each other on port + 10000, at the bind addresses. With\n"
           "  --raft-role witness, a node votes and stores the log, but loads no data.\n\n"
           "See man hamok-server for the options, and man hamok.conf for all directives.\n");
    return 0;
}

/* Options of redis-server that are programs of their own. */
static const char *refused_option(const char *option) {
    if (strcmp(option, "--sentinel") == 0 || is_called("redis-sentinel") ||
        is_called("valkey-sentinel"))
        return "--sentinel is not supported: set --sentinel-port on each node of the cluster "
               "instead";
    if (strcmp(option, "--test-memory") == 0)
        return "--test-memory is not supported: use memtest86+ or memtester";
    if (strcmp(option, "--check-system") == 0)
        return "--check-system is not supported: use --check-config to check a node's setup";
    return NULL;
}

/* A missing directory may be a volume that is not mounted, so it is created only on request. */
static bool may_create_directory(const struct config *config) {
    return CONFIG_IS_ON(config, RAFT_REPLACE_LOST) || getenv("HAMOK_CREATE_DIR") != NULL ||
           getenv("HAMOK_LIBRARY") != NULL;
}

/* The process works in `dir`, so that relative names mean what they mean to Redis. */
static bool enter_directory(struct server *server, bool *is_created, struct buffer *error) {
    const char *dir = CONFIG_STRING(&server->config, DIR);
    *is_created = may_create_directory(&server->config) && mkdir(dir, 0755) == 0;
    bool done = chdir(dir) == 0;
    if (done) memory_only_select(&server->config);
    if (!done || (!config_is_memory_only(&server->config) && access(".", W_OK | X_OK) != 0)) {
        const char *remedy =
            done ? "make it writable by this user" : "mount its volume, create it for a new node";
        buffer_append_format(error,
                             "can't use the data directory '%s': %s, or choose another --dir", dir,
                             file_error(done ? "." : dir, remedy).text);
        if (done && !own_files_have_node()) buffer_append_format(error, MEMORY_ONLY_HINT);
        return false;
    }
    if (getcwd(server->directory, sizeof(server->directory)) == NULL)
        snprintf(server->directory, sizeof(server->directory), "%s", dir);
    /* CONFIG GET dir is for who works elsewhere: a backup script. */
    struct bytes whole = bytes_of_text(server->directory);
    return config_assign(&server->config, CONFIG_DIR_ROW, CONFIG_FROM_FILE, &whole, 1, error);
}

static bool can_append(const char *path, bool may_create) {
    if (!may_create) return file_can_write(path);
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (fd >= 0) close(fd);
    return fd >= 0;
}

static bool open_log(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    const char *path = CONFIG_STRING(config, LOGFILE);
    server->log.role = 'C';
    server->log.is_for_check = server->only_checks;
    server->log.least = LOG_LEVEL_WARNING;
    if (!server->only_checks) {
        server->log.least = (enum log_level)CONFIG_NUMBER(config, LOGLEVEL);
        log_set_path(&server->log, path);
        if (CONFIG_IS_ON(config, SYSLOG_ENABLED))
            log_set_syslog(&server->log, CONFIG_STRING(config, SYSLOG_IDENT),
                           (int)CONFIG_NUMBER(config, SYSLOG_FACILITY));
    }
    if (path[0] == '\0' || can_append(path, !server->only_checks)) return true;
    buffer_append_format(error, "can't open the log file '%s': %s", path,
                         file_error(path, "correct the logfile directive").text);
    return false;
}

/* What would be refused if it said anything but what is so, says just that. */
static bool is_without_effect(const struct config *config, enum config_id id) {
    bool is_so = (config_rows[id].flags & CONFIG_REFUSED) != 0;
    return config_note(config, id) != NULL && config->values[id].given && !is_so &&
           !config_is_unenforced(config, id);
}

/* Directives that were given and change nothing: one line a reason, each named once. */
static void log_directives_without_effect(const struct server *server) {
    bool told[CONFIG_ROW_COUNT] = {false};
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const char *note = config_note(&server->config, id);
        if (config_is_unenforced(&server->config, id))
            log_line(&server->log, LOG_LEVEL_WARNING, "Without effect: %s (%s)",
                     config_rows[id].name, note);
        if (told[id] || !is_without_effect(&server->config, id)) continue;
        struct buffer names = {0};
        for (enum config_id other = id; other < CONFIG_ROW_COUNT; other++) {
            if (!is_without_effect(&server->config, other)) continue;
            if (strcmp(config_note(&server->config, other), note) != 0) continue;
            told[other] = true;
            buffer_append_format(&names, "%s%s", names.size > 0 ? ", " : "",
                                 config_rows[other].name);
        }
        log_line(&server->log, LOG_LEVEL_NOTICE, "Without effect: %.*s (%s)", (int)names.size,
                 names.data, note);
        buffer_clear(&names);
    }
    const struct config *config = &server->config;
    struct bytes warnings = buffer_bytes(&config->module_warnings);
    for (struct bytes line; config_next_line(&warnings, &line);)
        log_line(&server->log, LOG_LEVEL_WARNING, "Module configuration: %.*s", (int)line.size,
                 line.data);
    if (config->values[CONFIG_DATABASES_ROW].cut)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "databases is limited to %lld: SELECT of a higher index returns an error",
                 (long long)CONFIG_NUMBER(config, DATABASES));
    if (config_is_memory_only(config)) return;
    if (CONFIG_IS_GIVEN(config, APPENDONLY) && !CONFIG_IS_ON(config, APPENDONLY))
        log_line(&server->log, LOG_LEVEL_NOTICE, "Without effect: appendonly no (%s)",
                 CONFIG_NOTE_LOG);
}

/* These are only warnings, so that existing configurations keep starting. */
static void log_suspect_values(const struct server *server) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct config_row *row = &config_rows[id];
        secret_file_warn(&server->config, id, &server->log);
        if (profiles_ignores_host(&server->config, id))
            log_line(&server->log, LOG_LEVEL_WARNING, "%s is invalid and is not announced: %s",
                     row->name, profiles_host_rule);
        bool is_plain_list = row->kind == CONFIG_LIST && id != CONFIG_USER_ROW;
        if (is_plain_list && strstr(server->config.values[id].text, " #") != NULL)
            log_line(&server->log, LOG_LEVEL_WARNING,
                     "The text from '#' on is part of the value of %s: a comment must be on a line "
                     "of its own",
                     row->name);
    }
}

static void log_banner(const struct server *server) {
    const char *path = server->config_path.size > 0 ? server->config_path.data : "none";
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Hamok %s, PID: %d, port %lld, data in %s, config file: %s", HAMOK_VERSION,
             (int)getpid(), (long long)config_own_port(&server->config),
             config_is_memory_only(&server->config) ? "memory" : server->directory, path);
}

/* Redis writes dumps by default. */
static void log_files(const struct server *server, bool is_created) {
    const struct config *config = &server->config;
    const char *dump = CONFIG_STRING(config, DBFILENAME);
    memory_only_log(server);
    if (config_is_memory_only(config)) return;
    if (is_created && !server->only_checks)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Created the data directory %s. If this node should have its old data, stop it "
                 "and correct dir",
                 server->directory);
    if (!CONFIG_IS_GIVEN(config, SAVE) && !config_is_witness(config) && access(dump, F_OK) != 0)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "The data is kept in the Raft log and its snapshot. If your backups copy %s, set "
                 "save or run BGSAVE",
                 dump);
}

/* Without maxmemory a full node refuses writes, whatever its eviction policy is. */
static void log_memory_limit(const struct server *server) {
    unsigned long long limit = config_system_memory(&server->config);
    unsigned long long maxmemory = (unsigned long long)CONFIG_NUMBER(&server->config, MAXMEMORY);
    if (config_is_witness(&server->config)) return;
    if (limit >= memory_of_machine() || (maxmemory != 0 && maxmemory < limit)) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "The memory of this node is limited to %llu MiB, but maxmemory is %s: writes will be "
             "refused when it is full. Set maxmemory 70%% to keep room for large commands, slow "
             "clients and replicas",
             limit >> 20, maxmemory == 0 ? "not set" : "not below that");
}

/* A container ends when its process 1 does. */
static bool should_detach(const struct server *server) {
    if (!CONFIG_IS_ON(&server->config, DAEMONIZE) || daemon_is_supervised(&server->config))
        return false;
    if (!init_process_is_self()) return true;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Without effect: daemonize (process 1 of a container must stay in the foreground)");
    return false;
}

static bool check_allocator(struct buffer *error) {
    if (memory_is_measured()) return true;
    buffer_append_format(error, "another allocator has replaced jemalloc, so memory cannot be "
                                "measured or limited: remove it from LD_PRELOAD or "
                                "/etc/ld.so.preload for this program");
    return false;
}

static bool load_config(struct server *server, int count, char **arguments, struct buffer *error) {
    struct config *config = &server->config;
    struct config_validator validator = user_validator_create();
    config->system_memory = memory_of_process();
    bool is_loaded = config_load(config, &validator, count, arguments, &server->config_path, error);
    user_validator_destroy(&validator);
    config_hide_secrets(count, arguments);
    config_apply_role(config);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        config->values[id].stored_hash = config_hash(config, id);
    bool is_valid = is_loaded && directive_check(config, error);
    is_valid = is_valid && stdin_watch_check(config, !server->only_checks, error);
    server->has_wrong_directive = !is_valid && !config->lacks_file;
    return is_valid;
}

static bool start_in_directory(struct server *server, bool is_created, struct buffer *error) {
    const struct config *config = &server->config;
    if (!open_log(server, error) || !secret_files_read(&server->config, error)) return false;
    bool detach = !server->only_checks && should_detach(server);
    if (detach && (server->report = daemon_detach()) < 0) {
        buffer_append_format(error, "can't daemonize: %s", strerror(errno));
        return false;
    }
    init_process_exit_on_signals(true);
    if (!server->only_checks && !stdin_watch_start(config, error)) return false;
    crash_begin(&server->log);
    crash_set_enabled(CONFIG_IS_ON(config, CRASH_LOG_ENABLED));
    log_banner(server);
    log_files(server, is_created);
    log_directives_without_effect(server);
    log_suspect_values(server);
    log_memory_limit(server);
    if (CONFIG_IS_ON(config, DISABLE_THP)) daemon_disable_huge_pages(&server->log);
    return server_open(server, error);
}

static bool start(struct server *server, struct buffer *error) {
    bool is_created;
    bool done = enter_directory(server, &is_created, error) &&
                start_in_directory(server, is_created, error);
    if (server->only_checks && is_created) (void)rmdir(server->directory);
    return done;
}

/* To whoever started it, and into the log. A daemon that has let its parent go has the log only. */
static void tell_failure(const struct server *server, struct bytes error) {
    bool is_daemon = server->report >= 0;
    if (is_daemon && !server->has_begun) daemon_report(server->report, error, server->log.path);
    if (!is_daemon) fprintf(stderr, "hamok-server: %.*s\n", (int)error.size, error.data);
    if (server->log.path != NULL)
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)error.size, error.data);
}

/* Only the exit status can tell systemd that a restart is useless. Scripts rely on status 1, so the
 * unit has to ask for another. */
static int failure_status(const struct server *server) {
    bool is_requested = getenv("HAMOK_EX_CONFIG") != NULL;
    return is_requested && server->has_wrong_directive ? EX_CONFIG : 1;
}

/* Removes the option from the arguments; false if it is not among them. */
static bool take_option(int *count, char **arguments, const char *option) {
    for (int i = 1; i < *count; i++) {
        if (strcmp(arguments[i], option) != 0) continue;
        for (*count -= 1; i < *count; i++)
            arguments[i] = arguments[i + 1];
        return true;
    }
    return false;
}

int main(int count, char **arguments) {
    if (init_process_is_self()) init_process_exit_on_signals(false);
    if (count >= 2) {
        const char *option = arguments[1];
        if (strcmp(option, "-v") == 0 || strcmp(option, "--version") == 0) return print_version();
        if (strcmp(option, "-h") == 0 || strcmp(option, "--help") == 0) return print_help();
        if (strcmp(option, "--check-dump") == 0) return check_dump_main(count - 2, arguments + 2);
        if (strcmp(option, "--merge-dumps") == 0) return merge_dumps_main(count - 2, arguments + 2);
        if (strcmp(option, "--split-dumps") == 0) return split_dumps_main(count - 2, arguments + 2);
        if (strcmp(option, "--print-secret") == 0 && count == 3)
            return secret_file_print(arguments[2]);
        if (strcmp(option, "--print-config") == 0 &&
            (count == 3 || (count == 4 && strcmp(arguments[3], "witness") == 0)))
            return config_print_file(arguments[2], count == 4);
        if (strcmp(option, "--print-directive") == 0 && count >= 3)
            return config_print_directive(count - 2, arguments + 2);
    }
    if (convert_dump_is_requested(count - 1, arguments + 1))
        return convert_dump_main(count - 1, arguments + 1);
    if (export_is_requested(count - 1, arguments + 1)) return export_main(count - 1, arguments + 1);
    for (int i = 0; i < count; i++) {
        const char *refused = refused_option(arguments[i]);
        if (refused == NULL) continue;
        fprintf(stderr, "hamok-server: %s\n", refused);
        return 1;
    }
    signal(SIGPIPE, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    signal(SIGCHLD, SIG_DFL); /* ignored, it would take the children's ends from us */
    struct server *server = memory_allocate_zeroed(sizeof(*server));
    struct buffer error = {0};
    config_init(&server->config);
    int status;
    server->report = -1;
    server->only_checks = take_option(&count, arguments, "--check-config");
    if (!check_allocator(&error) || !load_config(server, count - 1, arguments + 1, &error) ||
        !start(server, &error)) {
        tell_failure(server, buffer_bytes(&error));
        status = failure_status(server);
    } else if (server->only_checks) {
        printf("The configuration is valid\n");
        status = 0;
    } else {
        status = server_run(server);
    }
    if (server->has_begun) daemon_remove_pid(&server->config);
    server_close(server);
    if (status == 0) stdin_watch_report_success();
    if (!log_clear(&server->log)) _exit(status);
    memory_release(server);
    buffer_clear(&error);
    return status;
}
