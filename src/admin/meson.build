admin_core_lib = static_library('admin_core',
  'core/acl_lines.c',
  'core/address.c',
  'core/answer.c',
  'core/backup_catalog.c',
  'core/copy.c',
  'core/dump_scan.c',
  'core/exports.c',
  'core/members.c',
  'core/password_step.c',
  'core/report.c',
  'core/restore_barrier.c',
  'core/restore_plan.c',
  'core/sides.c',
  'core/text.c',
  'core/url.c',
  'core/verdict.c',
  'core/view.c',
  'core/wait.c',
  include_directories: root, override_options: cold_options)
admin_core = declare_dependency(link_with: admin_core_lib, dependencies: [base, health])

admin_dependencies = [admin_core, hiredis, openssl, threads]
admin = declare_dependency(dependencies: admin_dependencies, link_with: static_library('admin',
  'backup/backup.c',
  'backup/directory.c',
  'backup/fetch.c',
  'backup/hamok_backup.c',
  'balance/balance.c',
  'balance/hamok_rebalance.c',
  'client/connection.c',
  'client/options.c',
  'client/redis_cli.c',
  'client/request.c',
  'client/target.c',
  'command.c',
  'files.c',
  'machine.c',
  'membership.c',
  'move.c',
  'node_settings.c',
  'programs.c',
  'redis_url.c',
  'restore/dump.c',
  'restore/history.c',
  'restore/load.c',
  'restore/parts.c',
  'restore/question.c',
  'restore/split.c',
  'restore/way_out.c',
  'resync.c',
  'rewrite.c',
  'secrets.c',
  'setup.c',
  'survey.c',
  'terminal.c',
  dependencies: admin_dependencies, override_options: cold_options))

# The program looks for the tools in its own directory, also in the build tree.
admin_tools = []
foreach name : ['certificates', 'init']
  admin_tools += import('fs').copyfile('..' / 'tools' / name, f'hamok-@name@')
endforeach

hamok = executable('hamok',
  'commands.c',
  'commands/add.c',
  'commands/backup.c',
  'commands/backup_list.c',
  'commands/backup_verify.c',
  'commands/cli.c',
  'commands/compare.c',
  'commands/cut_over.c',
  'commands/follow.c',
  'commands/help.c',
  'commands/password.c',
  'commands/rebalance.c',
  'commands/remove.c',
  'commands/restore.c',
  'commands/rotate_secret.c',
  'commands/set.c',
  'commands/shard_add.c',
  'commands/shard_remove.c',
  'commands/status.c',
  'shard/applications.c',
  'shard/shards.c',
  'shard/vacancy.c',
  'main.c',
  dependencies: admin, link_depends: admin_tools, override_options: cold_options, install: true,
  c_args: '-DHAMOK_VERSION="' + meson.project_version() + '"')

other_names = hiredis.found() ? ['hamok-backup', 'hamok-rebalance'] : []
foreach name : other_names
  custom_target(command: ['ln', '-sf', 'hamok', '@OUTPUT@'], output: name, depends: hamok, build_by_default: true)
  install_symlink(name, pointing_to: 'hamok', install_dir: get_option('bindir'))
endforeach
