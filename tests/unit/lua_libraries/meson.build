executable('tests', 'lua_box.c', 'test_heap.c', 'test_lua_libraries.c', 'test_lua_power.c', 'test_lua_random.c',
  dependencies: [criterion, lua, libm], override_options: quickly)
