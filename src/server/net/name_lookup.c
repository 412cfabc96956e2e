/* name_lookup.c: see name_lookup.h. The thread and the caller each hold a reference. */
#include "src/server/net/name_lookup.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/os/thread.h"

struct name_lookup {
    _Atomic int references;
    _Atomic bool is_done; /* `error` and `found` belong to the thread until then */
    char host[NI_MAXHOST], service[8];
    int family, error;
    struct addrinfo *found;
};

static void resolve(struct name_lookup *lookup, int flags) {
    struct addrinfo hints = {
        .ai_family = lookup->family, .ai_socktype = SOCK_STREAM, .ai_flags = flags};
    lookup->error = getaddrinfo(lookup->host, lookup->service, &hints, &lookup->found);
    if (lookup->error != 0) lookup->found = NULL;
}

static void set_question(struct name_lookup *lookup, const char *host, uint16_t port, int family) {
    snprintf(lookup->host, sizeof(lookup->host), "%s", host);
    snprintf(lookup->service, sizeof(lookup->service), "%u", port);
    lookup->family = family;
}

struct addrinfo *name_lookup_now(const char *host, uint16_t port, int flags) {
    struct name_lookup lookup = {0};
    set_question(&lookup, host, port, AF_UNSPEC);
    resolve(&lookup, AI_NUMERICSERV | flags);
    return lookup.found;
}

static void *run(void *argument) {
    struct name_lookup *lookup = argument;
    resolve(lookup, AI_NUMERICSERV);
    atomic_store(&lookup->is_done, true);
    name_lookup_release(lookup);
    return NULL;
}

struct name_lookup *name_lookup_start(const char *host, uint16_t port, int family) {
    struct name_lookup *lookup = memory_allocate_zeroed(sizeof(*lookup));
    set_question(lookup, host, port, family);
    resolve(lookup, AI_NUMERICSERV | AI_NUMERICHOST);
    if (lookup->error == EAI_NONAME) {
        pthread_t thread;
        atomic_store(&lookup->references, 2);
        if (thread_start(&thread, "hamok-resolver", run, lookup)) {
            pthread_detach(thread);
            return lookup;
        }
        lookup->error = EAI_AGAIN;
    }
    atomic_store(&lookup->references, 1);
    atomic_store(&lookup->is_done, true);
    return lookup;
}

void name_lookup_release(struct name_lookup *lookup) {
    if (lookup == NULL || atomic_fetch_sub(&lookup->references, 1) > 1) return;
    if (lookup->found != NULL) freeaddrinfo(lookup->found);
    memory_release(lookup);
}

bool name_lookup_is_done(const struct name_lookup *lookup) {
    return atomic_load(&lookup->is_done);
}

int name_lookup_result(const struct name_lookup *lookup, const struct addrinfo **found) {
    bool is_done = name_lookup_is_done(lookup);
    *found = is_done ? lookup->found : NULL;
    return is_done ? lookup->error : EAI_AGAIN;
}
