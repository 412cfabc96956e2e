# The manual pages, written from the very tables that the server reads.
write_manual = executable('write_manual', 'write_manual.c', include_directories: root,
  dependencies: config, c_args: '-DHAMOK_VERSION="' + meson.project_version() + '"')

# Both programs run while building: not where they can't, nor where they are built to be examined.
if meson.can_run_host_binaries() and get_option('b_sanitize') == 'none' and not get_option('fuzzing')
  help = custom_target('help', command: [hamok_server, '--help'], capture: true, output: 'help')
  custom_target('hamok-server.1', command: [write_manual, 'server', help], capture: true,
    output: 'hamok-server.1', install: true, install_dir: get_option('mandir') / 'man1')
  custom_target('hamok.conf.5', command: [write_manual, 'conf'], capture: true,
    output: 'hamok.conf.5', install: true, install_dir: get_option('mandir') / 'man5')
  admin_help = custom_target(command: [hamok, 'help', 'all'], capture: true, output: 'help-admin')
  custom_target(command: [write_manual, 'tool', admin_help], capture: true,
    output: 'hamok.1', install: true, install_dir: get_option('mandir') / 'man1')
  custom_target('completion', command: [hamok, 'help', 'completion'], capture: true, output: 'hamok',
    install: true, install_dir: get_option('datadir') / 'bash-completion/completions')
  foreach name : other_names
    name_help = custom_target(command: ['bash', '-c', f'exec -a @name@ "$0" --help', hamok], capture: true,
      output: f'help-@name@')
    custom_target(command: [write_manual, 'tool', name_help], capture: true,
      output: f'@name@.1', install: true, install_dir: get_option('mandir') / 'man1')
  endforeach
  foreach name : tool_names
    script = files('..' / 'tools' / name)
    tool_help = custom_target(command: [find_program(script), '--help'], depend_files: script,
      capture: true, output: f'help-@name@')
    custom_target(command: [write_manual, 'tool', tool_help], capture: true,
      output: f'hamok-@name@.1', install: true, install_dir: get_option('mandir') / 'man1')
  endforeach
endif
