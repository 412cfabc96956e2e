/* digest.c: prints what a data directory holds, as the node of this build reads it, before it has
 * said or written a word: the index that its log calls committed, the rolling digest and the full
 * one of the state there. A real server can't be asked for that: its start adds entries.
 *
 * The files are copied to a disk in memory; the directory is only read.
 *
 * usage: digest DIRECTORY */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/lua/script_commands.h"
#include "src/replica/state/replica.h"
#include "src/server/peer/identity.h"
#include "storages/generic/user_commands.h"
#include "tests/simulator/disk.h"

_Noreturn static void fail(const char *what, const char *why) {
    fprintf(stderr, "digest: %s: %s\n", what, why);
    exit(1);
}

static void copy_file(struct simulated_disk *disk, const char *name) {
    FILE *file = fopen(name, "rb");
    if (file == NULL) fail(name, "can't be read");
    struct buffer bytes = {0};
    size_t count;
    do {
        char *room = buffer_reserve(&bytes, 1 << 20);
        count = fread(room, 1, 1 << 20, file);
        bytes.size += count;
    } while (count > 0);
    fclose(file);
    simulated_disk_put(disk, name, 0, buffer_bytes(&bytes));
    buffer_clear(&bytes);
}

/* Of the present directory, into which main() went. */
static struct simulated_disk *copy_directory(void) {
    struct simulated_disk *disk = simulated_disk_create(&(struct simulated_disk_config){0});
    DIR *directory = opendir(".");
    if (directory == NULL) fail("the directory", "can't be read");
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL)
        if (entry->d_name[0] != '.') copy_file(disk, entry->d_name);
    closedir(directory);
    return disk;
}

/* Reads snapshot and log as at any start. Virtual time passes for the disk only, so that nobody
 * campaigns. */
static void recover(struct replica *replica, struct simulated_disk *disk) {
    struct replica_moment moment = {.now_us = 1, .wall_ms = 1};
    while (replica_state(replica) == REPLICA_RECOVERING) {
        const struct disk_request *request;
        while ((request = replica_next_disk(replica)) != NULL)
            simulated_disk_submit(disk, request, moment.now_us);
        struct disk_completion completion;
        if (!simulated_disk_poll(disk, moment.now_us, &completion)) fail("the start", "hangs");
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

int main(int count, char **arguments) {
    if (count != 2 || chdir(arguments[1]) != 0) fail("usage", "digest DIRECTORY");
    struct identity identity;
    if (identity_load(&identity) != ERROR_NONE) fail("node", "can't be read");
    struct members founders;
    identity_founders(&identity, &founders);
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    command_registry_add(registry, replica_family());
    command_registry_add(registry, &script_family);
    command_registry_add(registry, &function_family);
    command_registry_add(registry, &server_family);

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

    struct simulated_disk *disk = copy_directory();
    struct replica *replica =
        replica_create(&config, (struct replica_moment){.now_us = 1, .wall_ms = 1});
    recover(replica, disk);
    printf("%llu %016llx %016llx\n", (unsigned long long)replica_applied_index(replica),
           (unsigned long long)replica_digest(replica),
           (unsigned long long)replica_full_digest(replica));
    replica_destroy(replica);
    simulated_disk_destroy(disk);
    command_registry_destroy(registry);
    return 0;
}
