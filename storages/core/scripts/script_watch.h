/* script_watch.h: how the driver follows running scripts: it answers some clients while one runs
 * long, and hears of those that have written only a part of what they meant to.
 *
 * Node-local: it changes no replicated result. See docs/internals/determinism.md#scripts. */
#pragma once

#include "base/bytes.h"

struct running_script {
    struct bytes name;        /* a script's SHA1, or a function's name */
    const struct bytes *args; /* of the command that has started it */
    uint32_t count;
    uint32_t user;
    bool is_function;
    bool is_logged;   /* it runs on every node, so this one must not stop it */
    bool has_written; /* it has called a write command */
    /* For the driver; zeroed when the run begins. */
    uint64_t seen_us, polled_us;
    bool is_reported;
};

struct script_watch {
    /* Called after every few milliseconds of a script's work, or NULL. Returns true to stop a
     * script that is not logged. The state is in the middle of a command, so the driver must not
     * run commands on it or send earlier replies. */
    bool (*interrupt)(void *driver, struct running_script *script);
    /* A logged script was cut short after it had changed data. `reason` is a few words. */
    void (*left_partial)(void *driver, const struct running_script *script, const char *reason);
    /* A limit has stopped a logged script, whose changes need a rollback. */
    void (*rolls_back)(void *driver, const struct running_script *script);
    void *driver;
    uint64_t images_room; /* bytes that the node can spare for compiled programs; 0: unknown */
};
