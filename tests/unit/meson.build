storages_fixtures = declare_dependency(link_with: static_library('storages_fixtures',
  ['fixtures/feed_model.c', 'fixtures/rdb_text.c', 'fixtures/storages_fixture.c', 'fixtures/view_box.c'],
  dependencies: [base, criterion], override_options: ['optimization=1']), dependencies: cluster_fixtures)

# The files of a folder form one program, `tests`, because linking one for each takes half as long as compiling it.
subdir('base')
subdir('resp')
subdir('raft')
subdir('storages')
subdir('search')
subdir('lua')
subdir('lua_libraries')
subdir('replica')
subdir('shards')
subdir('server')
subdir('admin')
subdir('agent')
subdir('checkers')
