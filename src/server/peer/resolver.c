/* resolver.c: see resolver.h. Each name has a thread for itself. What they share with the loop
 * outlives the resolver while one is under way. */
#include "src/server/peer/resolver.h"

#include <netdb.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/name_lookup.h"
#include "src/server/os/thread.h"

struct question {
    struct question *next;
    struct resolver *resolver;
    uint64_t ticket;
    struct founding_address of;
    uint32_t choice;
    struct sockaddr_storage address;
    socklen_t size; /* 0: not found */
};

struct resolver {
    struct resolver_handlers handlers;
    struct ev_loop *loop;
    ev_async wake;
    pthread_mutex_t lock;
    struct question *done;
    uint32_t under_way;
    bool is_abandoned;
};

static void look_up(struct question *question, int flags) {
    uint16_t port = (uint16_t)(question->of.port + PEER_PORT_OFFSET);
    struct addrinfo *found = name_lookup_now(question->of.host, port, flags);
    question->size = 0;
    if (found == NULL) return;
    uint32_t count = 0;
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
        count++;
    const struct addrinfo *chosen = found;
    for (uint32_t i = question->choice % count; i > 0; i--)
        chosen = chosen->ai_next;
    memcpy(&question->address, chosen->ai_addr, chosen->ai_addrlen);
    question->size = chosen->ai_addrlen;
    freeaddrinfo(found);
}

static void release(struct resolver *resolver) {
    pthread_mutex_destroy(&resolver->lock);
    memory_release(resolver);
}

static void *run(void *argument) {
    struct question *question = argument;
    struct resolver *resolver = question->resolver;
    look_up(question, 0);
    pthread_mutex_lock(&resolver->lock);
    bool is_abandoned = resolver->is_abandoned, is_last = --resolver->under_way == 0;
    if (!is_abandoned) {
        question->next = resolver->done;
        resolver->done = question;
        ev_async_send(resolver->loop, &resolver->wake);
    }
    pthread_mutex_unlock(&resolver->lock);
    if (is_abandoned) memory_release(question);
    if (is_abandoned && is_last) release(resolver);
    return NULL;
}

/* --- the loop's side ---------------------------------------------------------------------------
 */

static void answer(struct resolver *resolver, struct question *question) {
    resolver->handlers.done(resolver->handlers.context, question->ticket,
                            question->size == 0 ? NULL : &question->address, question->size);
    memory_release(question);
}

static void on_done(struct ev_loop *loop, ev_async *watcher, int events) {
    (void)loop, (void)events;
    struct resolver *resolver = watcher->data;
    pthread_mutex_lock(&resolver->lock);
    struct question *question = resolver->done;
    resolver->done = NULL;
    pthread_mutex_unlock(&resolver->lock);
    while (question != NULL) {
        struct question *next = question->next;
        answer(resolver, question);
        question = next;
    }
}

struct resolver *resolver_create(struct ev_loop *loop, const struct resolver_handlers *handlers) {
    struct resolver *resolver = memory_allocate_zeroed(sizeof(*resolver));
    resolver->handlers = *handlers;
    resolver->loop = loop;
    pthread_mutex_init(&resolver->lock, NULL);
    ev_async_init(&resolver->wake, on_done);
    resolver->wake.data = resolver;
    ev_async_start(loop, &resolver->wake);
    return resolver;
}

void resolver_destroy(struct resolver *resolver) {
    ev_async_stop(resolver->loop, &resolver->wake);
    pthread_mutex_lock(&resolver->lock);
    struct question *question = resolver->done;
    bool is_idle = resolver->under_way == 0;
    resolver->is_abandoned = true;
    pthread_mutex_unlock(&resolver->lock);
    while (question != NULL) {
        struct question *next = question->next;
        memory_release(question);
        question = next;
    }
    if (is_idle) release(resolver);
}

static bool start(struct resolver *resolver, struct question *question) {
    pthread_t thread;
    pthread_mutex_lock(&resolver->lock);
    resolver->under_way++;
    pthread_mutex_unlock(&resolver->lock);
    bool started = thread_start(&thread, "hamok-resolver", run, question);
    if (started) {
        pthread_detach(thread);
        return true;
    }
    pthread_mutex_lock(&resolver->lock);
    resolver->under_way--;
    pthread_mutex_unlock(&resolver->lock);
    memory_release(question);
    return false;
}

bool resolver_ask(struct resolver *resolver, uint64_t ticket, const struct founding_address *of,
                  uint32_t choice) {
    struct question *question = memory_allocate_zeroed(sizeof(*question));
    *question =
        (struct question){.resolver = resolver, .ticket = ticket, .of = *of, .choice = choice};
    look_up(question, AI_NUMERICHOST);
    if (question->size == 0) return start(resolver, question);
    answer(resolver, question);
    return true;
}
