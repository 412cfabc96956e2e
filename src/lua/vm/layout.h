/* layout.h: the internal structures of Lua 5.1, whose headers Debian does not install.
 *
 * Only engine_of() and the files that replace functions of the interpreter use them (costs.c,
 * lookups.c, interning.c), engine.c, variables.c and the arguments of redis.call. The probe
 * (probe.h) notices a Lua whose layout differs. */
#pragma once

#include <lua.h>
#include <stdint.h>

#include "src/lua/vm/heap.h"

enum { TYPE_DEAD_KEY = LUA_TTHREAD + 3 }; /* of a node whose value is nil */

struct string_head {          /* followed by the bytes and a zero */
    struct string_head *next; /* in its list of the string table */
    unsigned char type, marked, reserved;
    uint32_t hash;
    size_t size;
};

union payload {
    lua_Number number;
    void *pointer;
    struct string_head *string;
    int boolean;
};

struct value {
    union payload as;
    int type;
};

struct node {
    struct value value;
    union payload key;
    int key_type;
    struct node *next;
};

struct table_head {
    void *next;
    unsigned char type, marked, flags, size_logarithm;
    uint32_t original; /* padding to Lua; see variables.c */
    void *metatable;
    struct value *array;
    struct node *nodes, *last_free;
    void *gray_list;
    int array_size;
};

struct upvalue_head {
    void *next;
    unsigned char type, marked;
    struct value *value;
};

struct closure_head {
    void *next;
    unsigned char type, marked, is_c, upvalue_count;
    void *gray_list, *environment, *prototype;
    struct upvalue_head *upvalues[]; /* unless it is a C function */
};

struct prototype_head {
    void *next;
    unsigned char type, marked;
    struct value *constants;
    uint32_t *code;
    struct prototype_head **nested;
    void *lines, *locals;
    struct string_head **upvalue_names, *source;
    int upvalue_count, constant_count, code_size, line_count, nested_count;
};

struct object_head {
    struct object_head *next;
    unsigned char type, marked;
};

/* A bit of `marked` that the collector leaves alone, and that no new object has: variables.c. */
enum { MARK_OF_LOAD = 1 << 7 };

struct global_head {
    struct string_head **strings; /* the string table */
    uint32_t string_count;
    int list_count; /* a power of two */
    lua_Alloc allocate;
    void *allocate_context;
    unsigned char current_white, collector_state;
    int swept_list;
    struct object_head *objects; /* all but the strings, the newest first */
    void *swept_object, *gray, *gray_again, *weak, *finalized;
    char *scratch;
    size_t scratch_used, scratch_size;
    size_t threshold, total, estimate; /* bytes; the collector starts at the threshold */
};

struct thread_head {
    void *next;
    unsigned char type, marked, status;
    struct value *top, *base;
    struct global_head *global;
};

struct compiler_head { /* of the function that is being compiled */
    void *prototype;
    struct table_head *constants;
};

enum {
    OPERATION_POWER = 5,
    EXPRESSION_CONSTANT = 5, /* the first field of an expression whose number is known */
    OPCODE_MASK = 0x3f,
    OPCODE_SET_UPVALUE = 8,
    OPCODE_JUMP = 22,
    JUMP_TO_NEXT = (1 << 17) - 1,
};

static inline struct thread_head *thread_of(lua_State *lua) {
    return (struct thread_head *)(void *)lua;
}

/* Of an object in the region. For functions of the interpreter that get no lua_State. */
static inline struct heap *heap_of(const void *object) {
    return (struct heap *)((uintptr_t)object & ~(uintptr_t)(HEAP_REACH - 1));
}
