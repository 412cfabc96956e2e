# Compiler, interpreter and collector are Debian's, linked statically; libraries are ours.
lua51 = dependency('lua5.1', static: true)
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
)
engine_lib = static_library('engine', engine_sources, include_directories: root, dependencies: lua51,
  c_args: without_lto, objects: lua_lib.extract_all_objects(recursive: false))
# The linker leads the interpreter's calls of these to functions of ours.
engine = declare_dependency(link_with: engine_lib, include_directories: root, dependencies: [storages, lua51],
  link_args: ['-Wl,--wrap=luaS_newlstr', '-Wl,--wrap=luaO_str2d', '-Wl,--wrap=luaH_set',
    '-Wl,--wrap=luaH_setnum', '-Wl,--wrap=luaH_get', '-Wl,--wrap=luaH_getnum', '-Wl,--wrap=luaH_getstr',
    '-Wl,--wrap=luaH_getn', '-Wl,--wrap=luaH_next', '-Wl,--wrap=luaD_precall', '-Wl,--wrap=luaD_call',
    '-Wl,--wrap=luaK_posfix', '-Wl,--wrap=strcoll', '-Wl,--wrap=pow'])
