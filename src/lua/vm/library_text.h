/* library_text.h: text that a library's function builds piece by piece.
 *
 * Its memory is a userdata on the Lua stack, so nothing has to be given back when a run is
 * abandoned, and the struct is small, as functions that call back into Lua need it. What fits into
 * the room that the caller lends is not allocated at all. Bytes are paid for when room is made. */
#pragma once

#include <lua.h>
#include <stdint.h>
#include <string.h>

struct library_text {
    lua_State *lua;
    char *data;
    size_t size, room;
    int slot; /* of the stack: holds the userdata, or nil */
};

/* Takes one slot of the stack. The caller lends the first `room` bytes until the text is pushed. */
void library_text_begin(struct library_text *text, lua_State *lua, char *lent, size_t room);
/* Makes room for `more` bytes behind the present ones and returns their place. */
char *library_text_grow(struct library_text *text, size_t more);
/* Pushes it as a string. */
void library_text_push(const struct library_text *text);

static inline char *library_text_reserve(struct library_text *text, size_t more) {
    if (text->room - text->size >= more) return text->data + text->size;
    return library_text_grow(text, more);
}

static inline void library_text_add(struct library_text *text, const char *data, size_t size) {
    memcpy(library_text_reserve(text, size), data, size);
    text->size += size;
}

static inline void library_text_add_byte(struct library_text *text, char byte) {
    *library_text_reserve(text, 1) = byte;
    text->size += 1;
}
