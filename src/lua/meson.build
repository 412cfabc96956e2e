# Compiler, interpreter and collector are Debian's, linked statically; libraries are ours.
lua51 = dependency('lua5.1', static: true)
# What needs no engine, and is tested without it (tests/unit/lua_box.h).
lua_sources = files(
  'heap.c',
  'library_bit.c',
  'library_cjson.c',
  'library_cmsgpack.c',
  'library_format.c',
  'library_json_decode.c',
  'library_json_encode.c',
  'library_math.c',
  'library_pattern.c',
  'library_power.c',
  'library_string.c',
  'library_struct.c',
  'library_table.c',
  'library_text.c',
)
lua_lib = static_library('lua', lua_sources, include_directories: root, dependencies: lua51)
lua = declare_dependency(link_with: lua_lib, include_directories: root, dependencies: [storages, lua51],
  link_args: ['-Wl,--wrap=pow'])

engine_sources = files(
  'caller.c',
  'engine.c',
  'function_commands.c',
  'functions.c',
  'images.c',
  'interning.c',
  'library_base.c',
  'library_redis.c',
  'loading.c',
  'lookups.c',
  'prices.c',
  'probe.c',
  'runner.c',
  'sandbox.c',
  'script_commands.c',
  'script_info.c',
  'shebang.c',
  'values.c',
)
engine_lib = static_library('engine', engine_sources, include_directories: root, dependencies: lua51,
  objects: lua_lib.extract_all_objects(recursive: false))
# The linker leads the interpreter's calls of these to functions of ours.
engine = declare_dependency(link_with: engine_lib, include_directories: root, dependencies: [storages, lua51],
  link_args: ['-Wl,--wrap=luaS_newlstr', '-Wl,--wrap=luaO_str2d', '-Wl,--wrap=luaH_set',
    '-Wl,--wrap=luaH_setnum', '-Wl,--wrap=luaH_get', '-Wl,--wrap=luaH_getnum', '-Wl,--wrap=luaH_getstr',
    '-Wl,--wrap=luaH_getn', '-Wl,--wrap=luaH_next', '-Wl,--wrap=luaD_precall', '-Wl,--wrap=luaD_call',
    '-Wl,--wrap=luaK_posfix', '-Wl,--wrap=strcoll', '-Wl,--wrap=pow'])
