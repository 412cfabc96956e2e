/* test_members.c: the decisions of `hamok add` and `hamok remove`. */
#include <criterion/criterion.h>

#include "src/admin/core/members.h"

static struct answer answer;
static struct node nodes[8];
static struct shard shard = {.serves = true};

/* Two letters for each member: its host, and one for its kind. A data node is up (u), down (d),
 * joining (j), a learner (l), up but not accessible (h), or refuses us and has no link (r). A
 * witness is up (w), or up but not accessible (x). */
static struct view view_of(const char *text) {
    struct view view = {.nodes = nodes, .shards = &shard, .shard_count = 1};
    for (; text[0] != '\0'; text += text[2] == '\0' ? 2 : 3) {
        char kind = text[1];
        nodes[view.node_count++] =
            (struct node){.address = {{text[0]}, 7},
                          .answer = strchr("dhrx", kind) == NULL ? &answer : NULL,
                          .is_voter = kind != 'l',
                          .is_witness = kind == 'w' || kind == 'x',
                          .serves = kind == 'u',
                          .state = kind == 'd'   ? NODE_DOWN
                                   : kind == 'j' ? NODE_JOINING
                                   : kind == 'l' ? NODE_LEARNING
                                   : kind == 'r' ? NODE_NOT_READY
                                                 : NODE_UP};
    }
    return view;
}

static const struct address c = {"c", 7};

Test(members, derives_the_step_for_c) {
    static const struct {
        const char *members;
        bool replaces_itself;
        enum add_step step;
    } cases[] = {
        {"au", false, ADD_JOIN},
        {"ad bw", false, ADD_AWAIT_LEADER},
        {"au cl", false, ADD_AWAIT_VOTER},
        {"au ch", false, ADD_AWAIT_VOTER},
        {"au cu", false, ADD_FINISH},
        {"au cx", false, ADD_FINISH},
        {"au bu cd", false, ADD_AWAIT_VOTER},
        {"au bu cd", true, ADD_REPLACE},
        {"au bu cr", true, ADD_REPLACE},
        {"au bu cj", false, ADD_REPLACE},
        {"au bu cd cl", true, ADD_AWAIT_VOTER},
        {"au bu cd cu", true, ADD_AWAIT_VOTER},
        {"au bu cu", true, ADD_FINISH},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = view_of(cases[i].members);
        cr_expect_eq(members_add_step(&view, &c, cases[i].replaces_itself), cases[i].step, "%s",
                     cases[i].members);
    }
}

Test(members, keeps_the_quorum_and_a_data_node) {
    static const char *const cases[][2] = {
        {"au bu cu", NULL},       {"au bw cd", NULL},
        {"au cu", NULL},          {"au bu dd cl", NULL},
        {"au bd cu cl", NULL},    {"au bu dd ed cl", NULL},
        {"cu", "last data node"}, {"aw bl cu", "last data node"},
        {"au bd cu", "quorum"},   {"ad bw dw cu", "no other data node"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = view_of(cases[i][0]);
        const char *fault = members_removal_fault(&view, members_find(&view, &c));
        cr_expect(cases[i][1] == NULL ? fault == NULL : fault != NULL && strstr(fault, cases[i][1]),
                  "%s", cases[i][0]);
    }
}

Test(members, lists_the_data_nodes_for_cluster_meet) {
    const struct machine joining[] = {{{"e", 7}}, {{"f", 7}, true}, {{"a", 7}}};
    struct view view = view_of("au bw cd dl");
    struct buffer list = {0};
    members_list_meet(&view, joining, COUNT_OF(joining), &list);
    cr_expect_str_eq(list.data, "a:7,c:7,e:7");
    buffer_clear(&list);
}

/* A capital stands for a witness. */
Test(members, checks_a_new_shard) {
    static const char *const cases[][2] = {
        {"e", NULL},      {"efG", NULL},  {"efghi", NULL},      {"efa", "another shard"},
        {"efE", "twice"}, {"ef", "even"}, {"eFG", "witnesses"}, {"efghijklmnopqrstu", "16"},
    };
    struct view view = view_of("au bu cu");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct machine machines[32];
        size_t count = 0;
        for (const char *host = cases[i][0]; *host != '\0'; host++)
            machines[count++] = (struct machine){{{*host | ' '}, 7}, *host < 'a'};
        const char *fault = members_shard_fault(&view, machines, count);
        cr_expect(cases[i][1] == NULL ? fault == NULL : fault != NULL && strstr(fault, cases[i][1]),
                  "%s", cases[i][0]);
    }
}

Test(members, resolves_hosts) {
    static const char *const cases[][2] = {
        {"A", "a:7"}, {"c", "c:9"},  {"new", "new:7"}, {"b:1", "b:1"}, {"::1", "[::1]:7"},
        {"b", NULL},  {"a b", NULL}, {"", NULL},       {"a:0", NULL},  {"../a", NULL},
    };
    struct view view = view_of("au bu bu cu");
    nodes[2].address.port = nodes[3].address.port = 9;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct address address;
        bool is_valid = members_resolve(&view, cases[i][0], &address) == NULL;
        cr_expect_eq(is_valid, cases[i][1] != NULL, "%s", cases[i][0]);
        if (is_valid) cr_expect_str_eq(address_text(&address).text, cases[i][1]);
    }
}
