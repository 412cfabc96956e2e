"""What Valkey adds to scripts."""
from questions import section

section("valkey-scripts", "SCRIPT SHOW", """
SCRIPT FLUSH
SCRIPT SHOW e0e1f9fabfc9d4800c877a703b823ac0578ff8db
SCRIPT LOAD "return 1"
SCRIPT SHOW e0e1f9fabfc9d4800c877a703b823ac0578ff8db
SCRIPT SHOW E0E1F9FABFC9D4800C877A703B823AC0578FF8DB
SCRIPT SHOW short
SCRIPT SHOW
""")

section("valkey-scripts", "server is another name for redis", r"""
EVAL "return server.call('set', KEYS[1], 1)" 1 k
EVAL "return server == redis and _G.server == redis" 0
EVAL "return (pcall(function() return redis.server.call end))" 0
EVAL "return (pcall(function() server.call = nil end))" 0
FUNCTION LOAD "#!lua name=alias\nserver.register_function('read', function(k) return server.call('get', k[1]) end)"
FCALL read 1 k
FUNCTION DELETE alias
""")
