tool_names = ['certificates', 'init', 'move-in']
foreach name : tool_names
  install_data(name, install_dir: get_option('bindir'), rename: f'hamok-@name@')
endforeach
