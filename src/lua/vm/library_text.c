#include "src/lua/vm/library_text.h"

#include "src/lua/vm/library.h"
#include "storages/core/keyspace/storages.h"

enum { FIRST_ROOM = 256, BYTES_PER_UNIT = 16 };

void library_text_begin(struct library_text *text, lua_State *lua, char *lent, size_t room) {
    lua_pushnil(lua);
    *text = (struct library_text){.lua = lua, .data = lent, .room = room, .slot = lua_gettop(lua)};
}

char *library_text_grow(struct library_text *text, size_t more) {
    size_t room = text->room < FIRST_ROOM ? FIRST_ROOM : 2 * text->room;
    if (room < text->size + more) room = text->size + more;
    /* From LEVEL_OF_LIMITS on, the allocation and the final string are charged enough. */
    if (library_level(text->lua) < LEVEL_OF_LIMITS)
        library_charge(text->lua, room / BYTES_PER_UNIT);
    char *data = lua_newuserdata(text->lua, room);
    memcpy(data, text->data, text->size);
    lua_replace(text->lua, text->slot); /* the collector may take the old one */
    text->data = data;
    text->room = room;
    return data + text->size;
}

void library_text_push(const struct library_text *text) {
    lua_pushlstring(text->lua, text->data, text->size);
}
