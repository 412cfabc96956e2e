foreach name : ['backup', 'certificates', 'init', 'move-in', 'rebalance']
  install_data(name, install_dir: get_option('bindir'), rename: f'hamok-@name@')
endforeach
