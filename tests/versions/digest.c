/* digest.c: prints what a data directory holds, as the node of this build reads it, before it has
 * said or written a word: the index that its log calls committed, the rolling digest and the full
 * one of the state there. A real server can't be asked for that: its start adds entries.
 *
 * The directory is only read.
 *
 * usage: digest DIRECTORY [--basic]
 *
 * The basic kinds of recording have digests that were computed without the commands of src/server.
 * An ACL rule that names one then fails, so --basic leaves them out too. */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/lua/script_commands.h"
#include "src/replica/state/replica.h"
#include "src/server/commands/registry.h"
#include "src/server/peer/identity.h"
#include "storages/generic/user_commands.h"

enum { FILES_MAX = 256 };

static const struct replica_moment moment = {.now_us = 1, .wall_ms = 1};

_Noreturn static void fail(const char *what, const char *why) {
    fprintf(stderr, "digest: %s: %s\n", what, why);
    exit(1);
}

static uint32_t list_files(struct disk_file files[FILES_MAX]) {
    DIR *directory = opendir(".");
    if (directory == NULL) fail("the directory", "can't be read");
    uint32_t count = 0;
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        struct stat status;
        if (stat(entry->d_name, &status) != 0) fail(entry->d_name, "can't be read");
        if (!S_ISREG(status.st_mode) || strlen(entry->d_name) >= DISK_NAME_SIZE) continue;
        if (count == FILES_MAX) fail("the directory", "has too many files");
        strcpy(files[count].name, entry->d_name);
        files[count++].size = (uint64_t)status.st_size;
    }
    closedir(directory);
    return count;
}

static struct disk_completion read_file(const struct disk_request *request) {
    int fd = open(request->name, O_RDONLY);
    if (fd < 0) return (struct disk_completion){.error = ERROR_NOT_FOUND};
    ssize_t size = pread(fd, request->into, request->size, (off_t)request->offset);
    if (size < 0) fail(request->name, "can't be read");
    close(fd);
    return (struct disk_completion){.size = (uint64_t)size};
}

/* Reads snapshot and log as at any start. No time passes, so the node does not campaign. Writes are
 * acknowledged and discarded. */
static void recover(struct replica *replica) {
    struct disk_file files[FILES_MAX];
    while (replica_state(replica) == REPLICA_RECOVERING) {
        const struct disk_request *request = replica_next_disk(replica);
        if (request == NULL) fail("the start", "hangs");
        struct disk_completion completion = {0};
        if (request->call == DISK_READ) completion = read_file(request);
        if (request->call == DISK_LIST)
            completion = (struct disk_completion){.files = files, .file_count = list_files(files)};
        completion.number = request->number;
        replica_disk_completed(replica, &completion, moment);
    }
    if (replica_trouble(replica) != NULL) fail("the start", replica_trouble(replica));
}

/* What the log has of the server's own commands. */
static const struct command server_commands[] = {
    {.id = 829,
     .name = "deluser",
     .run = users_run_delete,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .level = LEVEL_OF_USERS},
};
static const struct command_family server_family = {server_commands, COUNT_OF(server_commands)};

static void register_basic(struct command_registry *registry) {
    storages_register(registry);
    command_registry_add(registry, replica_family());
    command_registry_add(registry, &script_family);
    command_registry_add(registry, &function_family);
    command_registry_add(registry, &server_family);
}

int main(int count, char **arguments) {
    bool is_basic = count == 3 && strcmp(arguments[2], "--basic") == 0;
    if (count != 2 + is_basic || chdir(arguments[1]) != 0)
        fail("usage", "digest DIRECTORY [--basic]");
    struct identity identity;
    if (identity_load(&identity) != ERROR_NONE) fail("node", "can't be read");
    struct members founders;
    identity_founders(&identity, &founders);
    struct command_registry *registry = command_registry_create();
    if (is_basic)
        register_basic(registry);
    else
        registry_fill(registry);

    struct replica_config config;
    replica_config_defaults(&config);
    config.raft.id = identity.id;
    config.raft.members = &founders;
    config.raft.joined_index = identity.joined_index;
    config.raft.joined_term = identity.joined_term;
    config.raft.base_hash = identity_base_hash(&identity);
    memcpy(config.node_uuid, identity.node, sizeof(config.node_uuid));
    memcpy(config.cluster, identity.cluster, sizeof(config.cluster));
    config.registry = registry;
    config.has_log = identity.phase == IDENTITY_VOTING;
    config.awaits_snapshot = identity.initial != 0;

    struct replica *replica = replica_create(&config, moment);
    recover(replica);
    printf("%llu %016llx %016llx\n", (unsigned long long)replica_applied_index(replica),
           (unsigned long long)replica_digest(replica),
           (unsigned long long)replica_full_digest(replica));
    replica_destroy(replica);
    command_registry_destroy(registry);
    return 0;
}
