# Compiler, interpreter and collector are the system's, linked statically; libraries are ours.
# With only a shared library, meson would warn and use that. A hidden symbol cannot come from one.
needs_static_lua = '''
  __attribute__((visibility("hidden"))) int luaH_getn(void *table);
  int main(int count, char **arguments) { return luaH_getn(arguments); }'''
has_static_lua = false
foreach name : ['lua5.1', 'lua-5.1', 'lua51', 'lua']
  lua51 = dependency(name, version: ['>=5.1', '<5.2'], static: true, method: 'pkg-config', required: false)
  if lua51.found() and meson.get_compiler('c').links(needs_static_lua, dependencies: lua51, name: 'static ' + name)
    has_static_lua = true
    break
  endif
endforeach
if not has_static_lua
  error('''pkg-config finds no static Lua 5.1 library (liblua*.a).
Hamok replaces functions inside the interpreter at link time, so that a script has the same result on every node.
A shared library, LuaJIT or another Lua version does not allow that.
On Debian, install liblua5.1-0-dev. Elsewhere, follow "Build a static Lua" in docs/reference/platforms.md.''')
endif
# Lua 5.1.5 as released reserves too little stack for a function with many parameters and `...`, so a script can
# overwrite memory. This program measures what such a call reserves.
has_stack_fix = '''
  #include <lauxlib.h>
  #include <stdlib.h>
  static size_t largest;
  static void *allocate(void *context, void *block, size_t old_size, size_t size) {
    if (size > largest) largest = size;
    return realloc(block, size + 4096); /* The surplus absorbs the overflow. */
  }
  int main(void) {
    lua_State *lua = lua_newstate(allocate, NULL);
    luaL_Buffer text;
    luaL_buffinit(lua, &text);
    luaL_addstring(&text, "return function(");
    for (int i = 0; i < 150; i++) luaL_addstring(&text, "a,");
    luaL_addstring(&text, "...) end");
    luaL_pushresult(&text);
    if (luaL_dostring(lua, lua_tostring(lua, -1)) != 0) return 2;
    largest = 0;
    lua_call(lua, 0, 0);
    return largest < 2 * 150 * 16; /* Each parameter needs two stack slots of 16 bytes. */
  }'''
if meson.can_run_host_binaries()
  stack_check = meson.get_compiler('c').run(has_stack_fix, dependencies: lua51, name: 'fix of CVE-2014-5461')
  if not stack_check.compiled()
    error('A program that uses Lua 5.1 does not compile. Check the Cflags and Libs of its pkg-config file.')
  elif stack_check.returncode() != 0
    error('''This Lua lacks the fix of CVE-2014-5461, so any script could corrupt the server's memory.
Follow "Build a static Lua" in docs/reference/platforms.md, which applies it.''')
  endif
endif
# What needs no engine, and is tested without it (tests/unit/lua_libraries/lua_box.h).
lua_sources = files(
  'lib/library_bit.c',
  'lib/library_cjson.c',
  'lib/library_cmsgpack.c',
  'lib/library_format.c',
  'lib/library_json_decode.c',
  'lib/library_json_encode.c',
  'lib/library_math.c',
  'lib/library_pattern.c',
  'lib/library_power.c',
  'lib/library_string.c',
  'lib/library_struct.c',
  'lib/library_table.c',
  'vm/heap.c',
  'vm/library_text.c',
)
if units
  lua_sources = run_command(write_units, lua_sources, check: true).stdout().strip().split('\n')
endif
# Without LTO: scripts must run the same code in every build, and --wrap needs ordinary objects.
lua_lib = static_library('lua', lua_sources, include_directories: root, dependencies: lua51, c_args: without_lto)
lua = declare_dependency(link_with: lua_lib, include_directories: root, dependencies: [storages, lua51],
  link_args: ['-Wl,--wrap=pow'])

engine_sources = files(
  'caller.c',
  'engine.c',
  'function_commands.c',
  'functions.c',
  'lib/library_base.c',
  'lib/library_redis.c',
  'loading.c',
  'once.c',
  'probe.c',
  'runner.c',
  'sandbox.c',
  'script_commands.c',
  'script_info.c',
  'vm/costs.c',
  'vm/current_run.c',
  'vm/images.c',
  'vm/interning.c',
  'vm/lookups.c',
  'vm/read_only.c',
  'vm/shebang.c',
  'vm/values.c',
  'vm/variables.c',
)
if units
  engine_sources = run_command(write_units, engine_sources, check: true).stdout().strip().split('\n')
endif
engine_lib = static_library('engine', engine_sources, include_directories: root, dependencies: lua51,
  c_args: without_lto, objects: lua_lib.extract_all_objects(recursive: false))
# The linker leads the interpreter's calls of these to functions of ours.
engine = declare_dependency(link_with: engine_lib, include_directories: root, dependencies: [storages, lua51],
  link_args: ['-Wl,--wrap=luaS_newlstr', '-Wl,--wrap=luaO_str2d', '-Wl,--wrap=luaH_set',
    '-Wl,--wrap=luaH_setnum', '-Wl,--wrap=luaH_get', '-Wl,--wrap=luaH_getnum', '-Wl,--wrap=luaH_getstr',
    '-Wl,--wrap=luaH_getn', '-Wl,--wrap=luaH_next', '-Wl,--wrap=luaD_precall', '-Wl,--wrap=luaD_call',
    '-Wl,--wrap=luaK_posfix', '-Wl,--wrap=strcoll', '-Wl,--wrap=pow', '-Wl,--wrap=lua_tointeger'])
