executable('mix', 'mix.c', include_directories: root, dependencies: [base, hiredis])
executable('load', 'load.c', 'load_etcd.c', 'load_resp.c', '../../storages/slots/key_slot.c',
  include_directories: root, dependencies: [base, meson.get_compiler('c').find_library('m')])
executable('delay', 'delay.c', include_directories: root, dependencies: base)
