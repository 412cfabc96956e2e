/* bind_names.c: see bind_names.h. */
#include "src/server/net/bind_names.h"

#include <stdio.h>
#include <time.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/server/net/name_lookup.h"
#include "src/server/os/clock.h"

/* `bind`, its new value and `http-bind` have at most 16 words each. */
enum { NAMES_MAX = 64 };
static const uint64_t recent_us = 1000L * 1000;

struct bind_name {
    char host[NI_MAXHOST];
    struct name_lookup *lookup; /* NULL: none is under way */
    int family;                 /* of that lookup */
    uint64_t began_us;          /* of that lookup */
    uint64_t done_us;           /* of the last lookup; 0: none is done */
    uint64_t used_us;           /* 0: the entry is free */
    int error;                  /* 0 once the name has had an address */
    struct bind_address found;
};

struct bind_names {
    struct bind_name at[NAMES_MAX];
};

struct bind_names *bind_names_create(void) {
    return memory_allocate_zeroed(sizeof(struct bind_names));
}

void bind_names_destroy(struct bind_names *names) {
    for (size_t i = 0; names != NULL && i < NAMES_MAX; i++)
        name_lookup_release(names->at[i].lookup);
    memory_release(names);
}

const char *bind_names_host(const char *word) {
    if (word[0] == '-') word++;
    return strcmp(word, "*") == 0 ? "0.0.0.0" : strcmp(word, "::*") == 0 ? "::" : word;
}

static void start(struct bind_name *name, int family) {
    if (family == AF_INET) name->began_us = clock_us();
    name->family = family;
    name->lookup = name_lookup_start(&(struct name_request){.host = name->host, .family = family});
}

/* IPv4 is tried first: clients of localhost often use 127.0.0.1, although ::1 may be listed first.
 */
static void collect(struct bind_name *name) {
    while (name->lookup != NULL && name_lookup_is_done(name->lookup)) {
        const struct addrinfo *found;
        int error = name_lookup_result(name->lookup, &found);
        if (error == 0) {
            name->found.size = found->ai_addrlen;
            memcpy(&name->found.address, found->ai_addr, found->ai_addrlen);
        }
        if (name->error != 0) name->error = error;
        name_lookup_release(name->lookup);
        name->lookup = NULL;
        name->done_us = clock_us();
        if (error != 0 && name->family == AF_INET) start(name, AF_UNSPEC);
    }
}

/* A new name replaces the least recently used one. */
static struct bind_name *entry_of(struct bind_names *names, const char *host) {
    struct bind_name *name = NULL, *oldest = names->at;
    for (struct bind_name *each = names->at; each < names->at + NAMES_MAX; each++) {
        if (each->used_us != 0 && strcmp(each->host, host) == 0) name = each;
        if (each->used_us < oldest->used_us) oldest = each;
    }
    if (name == NULL) {
        name = oldest;
        name_lookup_release(name->lookup);
        *name = (struct bind_name){.error = EAI_AGAIN};
        snprintf(name->host, sizeof(name->host), "%s", host);
        start(name, AF_INET);
    }
    name->used_us = clock_us();
    collect(name);
    return name;
}

bool bind_names_poll(struct bind_names *names, const char *addresses, uint64_t waited_us,
                     uint64_t limit_us) {
    struct config_words words = {0};
    CHECK(config_split(bytes_of_text(addresses), &words));
    bool is_done = true;
    for (uint32_t i = 0; i < words.count; i++) {
        char word[NI_MAXHOST];
        snprintf(word, sizeof(word), "%.*s", (int)words.at[i].size, words.at[i].data);
        struct bind_name *name = entry_of(names, bind_names_host(word));
        bool is_stale = clock_us() - name->done_us >= waited_us + recent_us;
        if (name->lookup == NULL && is_stale) start(name, AF_INET);
        collect(name);
        is_done &= name->lookup == NULL || clock_us() - name->began_us >= limit_us;
    }
    config_words_clear(&words);
    return is_done;
}

void bind_names_await(struct bind_names *names, const char *addresses, uint64_t limit_us) {
    uint64_t began_us = clock_us();
    while (!bind_names_poll(names, addresses, clock_us() - began_us, limit_us))
        (void)nanosleep(&(struct timespec){.tv_nsec = 500L * 1000}, NULL);
}

int bind_names_find(struct bind_names *names, const char *host, struct bind_address *found) {
    const struct bind_name *name = entry_of(names, host);
    *found = name->found;
    return name->error;
}
