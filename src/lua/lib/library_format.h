/* library_format.h: string.format. */
#pragma once

#include <lua.h>

int string_format(lua_State *lua);
