/* node_settings.h: gives a new member the settings of the data nodes, from CONFIG EXPORT. */
#pragma once

#include "src/admin/membership.h"

enum { EXPORTS_MAX = 32 };

struct exports {
    struct bytes texts[EXPORTS_MAX]; /* valid until the program ends */
    size_t count;                    /* 0 if all data nodes run 0.24 */
    const struct node *model;        /* of the first text */
    const char *error;               /* NULL unless a node has failed */
};

/* Asks the chosen shard's voting data nodes that serve, apart from `except`, which may be NULL. */
struct exports node_settings_read(const struct membership *cluster, const struct node *except);

struct new_node {
    bool is_witness;
    bool shares_machine; /* with a member */
    bool has_own_paths;  /* and addresses, as a folder of the set-up does */
};

/* Brings the exported settings into the text of its configuration, which may be empty. */
void node_settings_apply(const struct membership *cluster, const struct exports *exports,
                         struct new_node node, struct buffer *text);

/* For a voter, which may have started with an older file: sets and stores the settings on which the
 * other data nodes agree, and stores the users. Unless it `is_new`, it keeps a value that protects
 * its history. False if a node has not answered. */
bool node_settings_copy(const struct membership *cluster, const struct node *added,
                        bool is_new) MUST_USE;
