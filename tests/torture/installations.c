/* installations.c: see installations.h. A request is a line with a name and two numbers. A reply is
 * a line with a size, followed by that many bytes. */
#include "tests/torture/installations.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "src/server/commands/registry.h"
#include "tests/generator/units.h"
#include "tests/torture/nodes.h"
#include "tests/torture/shim.h"
#include "tests/torture/wire.h"

enum { DISK_MEBIBYTES = 128, NUMBER_SIZE = 24 };

struct service {
    struct lab *lab;
    struct wire *wire;
    struct generator *generator;
};

static void format(struct place *place) {
    place_format(place, DISK_MEBIBYTES);
}

static const struct {
    const char *name;
    void (*act)(struct place *place);
} place_actions[] = {
    {"format", format},   {"mount", place_mount},   {"unmount", place_unmount},
    {"fill", place_fill}, {"free", place_free},     {"lose-power", place_lose_power},
    {"hang", place_hang}, {"freeze", place_freeze}, {"thaw", place_thaw},
};

/* The command mix covers the administrative commands. Here they would disturb the other clients. */
static bool is_generated(const struct command *command) {
    return (command->flags & COMMAND_ADMIN) == 0;
}

static void append_unit(struct buffer *reply, struct unit unit) {
    buffer_append_bytes(reply, buffer_bytes(&unit.requests));
    buffer_clear(&unit.requests);
}

static void generate(struct generator *generator, bool may_loop, struct buffer *reply) {
    generator->wall_ms = (int64_t)time(NULL) * 1000;
    struct unit_plan plan = unit_plan_random(generator, NULL);
    plan.rebuilds = true;
    plan.is_greedy = may_loop && generator_one_in(generator, 100);
    append_unit(reply, unit_generate(generator, &plan));
    if (generator_one_in(generator, 30)) append_unit(reply, unit_blocking(generator, plan.sample));
}

/* The environment of a server whose syncs take 1 to 3 ms more than `stall_ms`, and whose disk loses
 * unsynced writes with the power. */
static void describe_slow_disk(const struct lab *lab, uint32_t stall_ms, struct buffer *reply) {
    struct shim_board board = {
        .sync_stall_ms = stall_ms, .is_cloud_volume = 1, .cache_is_volatile = 1};
    char path[2 * TORTURE_PATH_MAX];
    snprintf(path, sizeof(path), "%s/slow-disk", lab->root);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, &board, sizeof(board)) != sizeof(board))
        give_up("%s: %s", path, strerror(errno));
    close(fd);
    buffer_append_format(reply, "LD_PRELOAD=%s\n%s=%s", HAMOK_SHIM, SHIM_VARIABLE, path);
}

static void serve(struct service *service, const char *name, int first, int second,
                  struct buffer *reply) {
    if (strcmp(name, "cut") == 0 || strcmp(name, "connect") == 0) {
        wire_set(service->wire, first, second,
                 &(struct wire_rule){.cut = strcmp(name, "cut") == 0});
        return;
    }
    CHECK(first >= 0 && first < service->lab->count);
    struct place *place = &service->lab->places[first];
    for (size_t i = 0; i < COUNT_OF(place_actions); i++) {
        if (strcmp(name, place_actions[i].name) != 0) continue;
        place_actions[i].act(place);
        return;
    }
    if (strcmp(name, "count") == 0) {
        buffer_append_format(reply, "%d", service->lab->count);
    } else if (strcmp(name, "describe") == 0) {
        buffer_append_format(reply, "%s\n/proc/%d/fd/%d\n%s", place->host, (int)getpid(),
                             place->namespace, place->data);
    } else if (strcmp(name, "generate") == 0) {
        generate(service->generator, second != 0, reply);
    } else if (strcmp(name, "slow-disk") == 0) {
        describe_slow_disk(service->lab, (uint32_t)second, reply);
    } else if (strcmp(name, "generate-setup") == 0) {
        append_unit(reply, unit_setup(service->generator, "ping"));
    } else {
        give_up("unknown request: %s", name);
    }
}

static void serve_all(struct service *service, int link) {
    FILE *requests = fdopen(link, "r");
    CHECK(requests != NULL);
    char line[64];
    while (fgets(line, sizeof(line), requests) != NULL) {
        char *rest = line + strcspn(line, " ");
        *rest++ = '\0';
        int first = (int)strtol(rest, &rest, 10), second = (int)strtol(rest, NULL, 10);
        struct buffer body = {0}, reply = {0};
        serve(service, line, first, second, &body);
        buffer_append_format(&reply, "%zu\n", body.size);
        buffer_append_bytes(&reply, buffer_bytes(&body));
        (void)send(link, reply.data, reply.size, MSG_NOSIGNAL);
        buffer_clear(&body);
        buffer_clear(&reply);
    }
    fclose(requests);
}

static pid_t start_program(const struct lab *lab, int link, uint64_t seed, uint64_t length_us,
                           int count, bool verbose) {
    char seed_text[NUMBER_SIZE], seconds_text[NUMBER_SIZE], count_text[NUMBER_SIZE];
    snprintf(seed_text, sizeof(seed_text), "%llu", (unsigned long long)seed);
    snprintf(seconds_text, sizeof(seconds_text), "%llu", (unsigned long long)length_us / 1000000);
    snprintf(count_text, sizeof(count_text), "%d", count);
    pid_t parent = getpid(), child = fork();
    if (child < 0) give_up("fork: %s", strerror(errno));
    if (child > 0) return child;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent || dup2(link, STDIN_FILENO) < 0) _exit(126);
    execl(HAMOK_INSTALLATIONS, HAMOK_INSTALLATIONS, nodes_server_path(), lab->root, HAMOK_RELEASED,
          seed_text, seconds_text, count_text, verbose ? "--verbose" : NULL, NULL);
    _exit(127);
}

static struct wire *connect_places(const struct lab *lab, uint64_t seed) {
    struct wire_host hosts[LAB_HOSTS_MAX];
    for (int i = 0; i <= lab->count; i++) {
        const struct place *place = i < lab->count ? &lab->places[i] : &lab->clients;
        hosts[i] = (struct wire_host){.device = place->device, .address = place->address};
    }
    return wire_create(hosts, lab->count + 1, seed);
}

bool installations_run(struct lab *lab, uint64_t seed, uint64_t length_us, int count,
                       bool verbose) {
    int link[2], status;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) != 0)
        give_up("socketpair: %s", strerror(errno));
    pid_t program = start_program(lab, link[1], seed, length_us, count, verbose);
    close(link[1]);
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct service service = {.lab = lab,
                              .wire = connect_places(lab, seed),
                              .generator = generator_create(registry, seed, is_generated)};
    serve_all(&service, link[0]);
    bool passed = waitpid(program, &status, 0) == program && status == 0;
    for (int i = 0; i < lab->count; i++)
        place_thaw(&lab->places[i]);
    generator_destroy(service.generator);
    command_registry_destroy(registry);
    wire_destroy(service.wire);
    lab->keep |= !passed;
    return passed;
}
