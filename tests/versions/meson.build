executable('stored_digest', 'digest.c', dependencies: [server, fast_link], override_options: quickly)
executable('print_commands', 'recording/print_commands.c', dependencies: [generator, fast_link],
  override_options: quickly)
