/* name_lookup.c: see name_lookup.h. */
#include "src/server/net/name_lookup.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/server/os/file_job.h"

struct name_lookup {
    struct file_job job; /* `error` and `found` belong to it while it runs */
    struct name_request request;
    char host[NI_MAXHOST], service[8];
    int error;
    struct addrinfo *found;
};

static void resolve(struct name_lookup *lookup, int flags) {
    struct addrinfo hints = {.ai_family = lookup->request.family,
                             .ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_NUMERICSERV | flags};
    lookup->error = getaddrinfo(lookup->host, lookup->service, &hints, &lookup->found);
    if (lookup->error != 0) lookup->found = NULL;
}

static void resolve_name(void *lookup) {
    resolve(lookup, 0);
}

static void postpone(void *context) {
    struct name_lookup *lookup = context;
    lookup->error = EAI_AGAIN;
}

static void report(void *context) {
    const struct name_lookup *lookup = context;
    if (lookup->request.done != NULL) lookup->request.done(lookup->request.context);
}

struct name_lookup *name_lookup_start(const struct name_request *request) {
    struct name_lookup *lookup = memory_allocate(sizeof(*lookup));
    *lookup = (struct name_lookup){.request = *request,
                                   .job = {.work = resolve_name,
                                           .fail = postpone,
                                           .done = report,
                                           .context = lookup,
                                           .name = "hamok-resolver"}};
    snprintf(lookup->host, sizeof(lookup->host), "%s", request->host);
    snprintf(lookup->service, sizeof(lookup->service), "%u", request->port);
    resolve(lookup, AI_NUMERICHOST);
    if (lookup->error == EAI_NONAME) file_job_start(&lookup->job, request->loop);
    return lookup;
}

static void release(void *context) {
    struct name_lookup *lookup = context;
    if (lookup->found != NULL) freeaddrinfo(lookup->found);
    memory_release(lookup);
}

void name_lookup_release(struct name_lookup *lookup) {
    if (lookup != NULL) file_job_abandon(&lookup->job, release);
}

bool name_lookup_is_done(struct name_lookup *lookup) {
    if (lookup->request.loop == NULL) file_job_poll(&lookup->job);
    return !lookup->job.is_running;
}

int name_lookup_result(struct name_lookup *lookup, const struct addrinfo **found) {
    bool is_done = name_lookup_is_done(lookup);
    *found = is_done ? lookup->found : NULL;
    return is_done ? lookup->error : EAI_AGAIN;
}
