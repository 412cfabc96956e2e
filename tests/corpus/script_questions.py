"""What scripts/record-corpus asks of Lua scripts. questions.py says how, and takes it up."""

SECTIONS = []  # each as questions.section() takes it


def section(*what, **how):
    SECTIONS.append((what, how))


def scripts(texts):
    """A script a line, each run with two keys and two arguments; a line that begins with a blank
    belongs to the one before."""
    for text in texts.strip("\n").replace("\n ", "\v").split("\n"):
        quoted = text.replace("\\", "\\\\").replace('"', '\\"').replace("\v", "\\n")
        yield f'EVAL "{quoted}" 2 k1 k2 a1 a2'


section("scripts", "the globals are protected", scripts(r"""
return KEYS[1]..ARGV[2]
x=1
return x
redis.call=1
rawset(redis,"call",1)
setmetatable(redis,{})
setmetatable(_G,{})
getmetatable("").__index=1
KEYS=1
KEYS[1]="a" return KEYS[1]
redis.x=1
rawset(_G,"y",1)
string.len=1
return foo.bar
foo()
return redis.REDIS_VERSION_NUM
return redis.REDIS_VERSION
return {print}
return _VERSION
return collectgarbage("foo")
return newproxy()
return setfenv
return getfenv
return getmetatable(setmetatable({},{__metatable=5}))
return redis.call("object","foo")
return getmetatable({})
return {getmetatable("").__index==string,getmetatable(redis)==nil,type(getmetatable(_G)),type(getmetatable(_G).__index)}
getmetatable(_G).__index=nil
return ("x").foo
"""))

section("scripts", "shebang lines", scripts(r"""
#!lua
 return 1
#!lua flags=no-writes
 return redis.call("set","a",1)
#!lua flags=no-writes,allow-stale
 return redis.call("get","a")
#!lua flags=foo
 return 1
#!js
 return 1
#!lua name=x
 return 1
#!lua foo
 return 1
#!lua flags=
 return 1
#!lua
#!lua flags=no-writes
#!
#!
 return 1
#!lua flags=no-writes flags=allow-oom
 return 1
#!lua  flags=allow-cross-slot-keys,no-cluster,allow-oom
 return x
#! lua
 return 1
#!lua flags=no-writes,,allow-oom
 return 1
"""))

section("scripts", "errors that nothing catches", scripts(r"""
error("boom")
error({err="MY boom"})
error({err="boom"})
error()
error(nil)
error(5)
error("x",0)
error("x",2)
local function f() error("deep") end
 f()
local function f()
 redis.call("nosuch") end
 f()
local function f()
 return redis.call("nosuch") end
 return f()
"""))

section("scripts", "coroutines", scripts(r"""
return coroutine.create(type)
return coroutine.create(function() end)
local c=coroutine.wrap(function(a) local b=coroutine.yield(a+1) error("in "..b) end) c(1) c(2)
local c=coroutine.create(function(a) local b=coroutine.yield(a+1) error("in "..b) end) return {coroutine.resume(c,1),coroutine.status(c)}
local c=coroutine.create(function(a) local b=coroutine.yield(a+1) error("in "..b) end) coroutine.resume(c,1) local x,y= coroutine.resume(c,1) return {y,coroutine.status(c),select(2,coroutine.resume(c))}
local c c=coroutine.create(function() return coroutine.status(c),select(2,coroutine.resume(c)) end) return {select(2,coroutine.resume(c))}
return {tostring(coroutine.running()),coroutine.status(coroutine.create(function() end))}
return coroutine.yield(1)
return coroutine.resume(5)
local c=coroutine.wrap(function() return redis.call("nosuch") end) return c()
local c=coroutine.wrap(function() return redis.call("get","a") end) return c()
"""))

section("scripts", "replies of commands", scripts(r"""
return redis.call("nosuch")
return redis.call("get")
return redis.pcall("get")
return redis.call()
return redis.call({})
return redis.call("get",{})
return redis.call("get",true)
return redis.call("subscribe","x")
return redis.call("eval","return 1",0)
return redis.call("hget","a","b","c")
return redis.call("set","a")
return redis.pcall("set","a",{})
redis.call("set","s","v") return redis.call("incr","s")
return redis.pcall("incr","s")
return redis.call("lpush","s",1)
redis.call("set","n",1e15) return redis.call("get","n")
redis.call("set","n",1e17) return redis.call("get","n")
redis.call("set","n",0.1) return redis.call("get","n")
redis.call("set","n",-0) return redis.call("get","n")
redis.call("set","n",1/0) return redis.call("get","n")
redis.call("set","n",0/0) return redis.call("get","n")
redis.call("set","n",2^63) return redis.call("get","n")
return {xpcall(function() redis.call("nosuch") end, function(e) return type(e) end)}
return redis.call("set","a","b","EX")
return redis.call("ping")
return redis.call("ping","x")
return redis.call("ping","x","y")
return redis.call("echo","x")
return redis.call("echo")
return redis.call("select",1)
return redis.call("select",99)
return redis.call("select",-1)
return redis.call("select","a")
redis.call("select",3) redis.call("set","x3",1) return redis.call("exists","x3")
return redis.call("exists","x3")
return redis.call("multi")
return redis.call("auth","x")
return redis.call("object")
return redis.call("wait",0,0)
return redis.call("dbsize")
return redis.call("flushall")
return redis.call("keys","*")
return redis.call("publish","a","b")
return redis.call("watch","a")
return redis.call("randomkey")
return redis.call("blpop","a",0)
return redis.call("xread","BLOCK",0,"STREAMS","s","$")
return redis.pcall("xreadgroup","GROUP","g","c","BLOCK",0,"STREAMS","s",">")
return redis.call("xread","STREAMS","block","0")
return redis.call("swapdb",0,1)
return {redis.call("set","a",5),redis.call("incr","a"),redis.call("get","nokey"),redis.call("hgetall","nokey"),redis.call("type","a")}
return tostring(redis.call("get","nokey"))
return redis.call("set","a",5).ok
redis.setresp(3) return tostring(redis.call("get","nokey"))
redis.setresp(3) redis.call("hset","h","a",1) local r=redis.call("hgetall","h") return {r.map.a,#r}
redis.setresp(3) redis.call("sadd","st","a",1) local r=redis.call("smembers","st") return {tostring(r.set.a),#r}
redis.setresp(3) redis.call("zadd","z",1.5,"a") local r=redis.call("zscore","z","a") return tostring(r.double)
redis.setresp(3) return redis.call("zrange","z",0,-1,"withscores")
redis.setresp(3) return redis.call("hgetall","h")
redis.call("srem","st",1) redis.setresp(3) return redis.call("smembers","st")
redis.setresp(3) return redis.call("zscore","z","a")
return redis.call("zscore","z","a")
return redis.call("zrange","z",0,-1,"withscores")
"""))

section("scripts", "other functions of redis", scripts(r"""
return redis.error_reply("boom")
return redis.error_reply("-boom x")
return redis.error_reply("-boom")
return redis.error_reply("-")
return redis.error_reply("")
return redis.error_reply("MY e")
return redis.error_reply()
return redis.status_reply("ok")
return redis.status_reply(5)
return redis.sha1hex("")
return redis.sha1hex()
return redis.sha1hex(5)
return redis.sha1hex({})
return redis.log(1)
return redis.log(9,"x")
return redis.log("a","x")
return redis.setresp(4)
return redis.setresp()
return redis.setresp("a")
return redis.set_repl(99)
return redis.set_repl()
return redis.replicate_commands()
return redis.breakpoint()
return redis.debug("x")
return redis.acl_check_cmd("get","x")
return redis.acl_check_cmd("getx","x")
return redis.acl_check_cmd()
return redis.acl_check_cmd({})
return redis.register_function("a",function() end)
return pcall(redis.call,"nosuch")
return {pcall(redis.call,"nosuch")}
local a,b=pcall(redis.call,"nosuch") return b
local a,b=pcall(redis.call,"nosuch") return b.err
"""))

section("scripts", "values as replies", scripts(r"""
return 1
return {err="MY error"}
return {err="My error\r\nx"}
return 1+nil
return nil..1
return (
return {err="-ERR x"}
return {err=""}
return {err=5}
return {ok=5}
return {ok="a\r\nb"}
return {ok="a\0b"}
return {err="a\0b"}
return 3.99
return -3.99
return 1e30
return 0/0
return {1,nil,3}
return {1,2,{3,"x",{}}}
return true
return false
return nil
return {true,false}
return {double=3.5}
return {map={a=1}}
return {map={a=1,b=2,c=3,d={1,2}}}
return {set={a=1,b=2,c=3}}
return {big_number="123"}
return {big_number="12\r\n3"}
return {verbatim_string={string="x",format="txt"}}
return {verbatim_string={string="x",format="markdown"}}
return {verbatim_string={string="x",format="m"}}
return {verbatim_string={string="x"}}
return {verbatim_string={format="txt"}}
redis.setresp(3) return {double=3.5}
redis.setresp(3) return true
redis.setresp(3) return false
redis.setresp(3) return nil
return type
return "a","b"
local t={} for i=1,50 do t={t} end return t
return type()
return ("x"):rep(10)
return {}<{}
"""))

section("scripts", "Lua's basic functions", scripts(r"""
return redis.set_repl(redis.REPL_ALL)
local x = nil; x.y=1
local t={} t[1]=t return #t
return unpack({})
return tostring(nil)
return loadstring("return 5")()
return {load(function() return nil end)}
local n=0 return load(function() n=n+1 return ({"return ","4","2"})[n] end)()
return load(function() return {} end)
return {loadstring("x=")}
local a,b=loadstring("x=") return b
local f=loadstring("x=1") f()
local f=loadstring("return x") return f()
local f=loadstring("return x","@foo") return f()
return {pcall(error,{err="x"})}
return {pcall(error,{1})}
return {pcall(error)}
return {pcall(error,"x")}
return {xpcall(function() error("x") end, function(e) return e.."!" end)}
return {xpcall(function() return 1,2 end, 5)}
return {xpcall(function() error("x") end)}
return {xpcall(function() error("x") end, 5)}
return {pcall(5)}
return {pcall()}
return {pcall(function(...) return select("#",...),... end,1,nil,3)}
return collectgarbage("stop")
return {collectgarbage("restart"),collectgarbage()}
local t=setmetatable({},{__index=function(t,k) return k end}) return t.foo
return setmetatable({},{__tostring=function() return "x" end})
return tostring(setmetatable({},{__tostring=function() return "x" end}))
return setmetatable(setmetatable({},{__metatable=5}),{})
return {tonumber("0x10"),tonumber("10",16),tonumber("zz",36),tostring(tonumber("1e1",10)),tostring(tonumber("9",8)),tonumber(" 7 ",8),tonumber("-7",8),tostring(tonumber("",8)),tostring(tonumber("")),tonumber("1e3")}
return tonumber("-1",16)
return tonumber("ffffffffffffffffff",16)
return tonumber()
return {tonumber("10",1)}
return {tonumber(10,16)}
return {select(-1,1,2,3)}
return {select(2,1,2,3)}
return {select(9,1,2,3)}
return {select(0,1,2,3)}
return {select("#")}
return {next({})}
return {next({5})}
return next({},1)
local s="" for i,v in ipairs({1,2,nil,4}) do s=s..i..v end return s
return ipairs()
return pairs(nil)
return assert(false)
return assert(nil,"msg")
return {assert(1,2,3)}
return assert()
return {rawequal("a","a"),rawequal({},{})}
return rawget({a=5},"a")
return {rawget(redis,"REPL_ALL"),#redis}
local n=0 for k in pairs(redis) do n=n+1 end return n
return setmetatable({},5)
return setmetatable(5,{})
local function f() return 1+f() end return f()
return string.rep("x",10)
local t={} t[nil]=1
return #5
for i=1,10,0 do return i end
for i="a",2 do end
"""))

section("scripts", "EVAL, EVALSHA and their reading forms", r"""
SCRIPT FLUSH
EVAL "return 1"
EVAL "return 1" x
EVAL "return 1" -1
EVAL "return 1" 2 a
EVAL "return {KEYS[1],ARGV[1],#KEYS,#ARGV}" 1 a b c
EVALSHA abc 0
EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0
EVAL "return 1" 0
EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0
EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0
EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1
EVALSHA_RO abc 0
EVALSHA_RO 4e6d8fc8bb01276962cce5371fa795a7763657ae 0
EVAL_RO "return redis.call('set','a',1)" 0
EVAL_RO "return redis.call('publish','a',1)" 0
EVAL_RO "return redis.pcall('set','a',1)" 0
EVAL_RO "return redis.call('get','a')" 0
EVAL_RO "return ARGV[1]" 0 x
EVALSHA_RO 098e0f0d1448c0a81dafe820f66d460eb09263da 0 y
EVAL_RO "#!lua\nreturn 1" 0
EVAL_RO "#!lua flags=no-writes\nreturn 1" 0
""")

section("scripts", "SCRIPT", r"""
SCRIPT LOAD "return 2"
SCRIPT LOAD "x("
SCRIPT EXISTS 7f923f79fe76194c868d7e1d0820de36700eb649 a b
SCRIPT EXISTS 7F923f79fe76194c868d7e1d0820de36700eb649
SCRIPT EXISTS
EVALSHA 7f923f79fe76194c868d7e1d0820de36700eb649 0
SCRIPT KILL
SCRIPT FLUSH foo
SCRIPT FLUSH a b
SCRIPT FLUSH
SCRIPT EXISTS 7f923f79fe76194c868d7e1d0820de36700eb649
EVALSHA 7f923f79fe76194c868d7e1d0820de36700eb649 0
SCRIPT FLUSH ASYNC
SCRIPT FLUSH sync
SCRIPT foo
SCRIPT LOAD
SCRIPT
""")

section("scripts", "scripts in a group", r"""
MULTI
SET a 5
EVAL "return redis.call('incr',KEYS[1])" 1 a
EVAL_RO "return redis.call('get',KEYS[1])" 1 a
EVAL "return redis.call('nosuch')" 0
EVALSHA abc 0
GET a
EXEC
""")


def library(body, name="t", options="REPLACE "):
    """FUNCTION LOAD of a library whose first line is the server's."""
    quoted = body.replace("\\", "\\\\").replace('"', '\\"')
    return f'FUNCTION LOAD {options}"#!lua name={name}\\n{quoted}"'


def function(body):
    """A function `a` of this body, loaded and called."""
    yield library(f"redis.register_function('a', function(KEYS, ARGV) {body} end)")
    yield "FCALL a 1 k v"


def functions(bodies):
    for body in bodies.strip("\n").split("\n"):
        yield from function(body)


REFUSED = r"""
return 1
x=1
local x = nosuch
redis.call('get','x')
redis.setresp(3)
bad script
error('boom')
redis.register_function()
redis.register_function('a')
redis.register_function(1,2)
redis.register_function('a',2)
redis.register_function({},function() end)
redis.register_function('a',function() end,3)
redis.register_function('a b',function() end)
redis.register_function('',function() end)
redis.register_function{}
redis.register_function{callback=function() end}
redis.register_function{function_name='a'}
redis.register_function{function_name='a',callback=1}
redis.register_function{function_name='a',callback=function() end,foo=1}
redis.register_function{function_name='a',callback=function() end,flags={'x'}
redis.register_function{function_name='a',callback=function() end,flags=5}
redis.register_function{function_name='a',callback=function() end,flags={5}
redis.register_function{[true]=1}
redis.register_function{function_name={}
redis.register_function{function_name='a',callback=function() end,description={}
redis.register_function('a',function() end) redis.register_function('a',function() end)
return string.len
return redis.x
return redis.LOG_DEBUG
return KEYS
local x=1+{}
redis.log(9,'x')
redis.log()
redis.x=1
math.random=1
""".strip("\n").split("\n")

section("functions", "libraries that are refused", ["FUNCTION FLUSH"],
        (library(body) for body in REFUSED), "FUNCTION LIST")

section("functions", "what a function finds", ["FUNCTION FLUSH"], functions(r"""
return {KEYS[1],ARGV[1],#KEYS,#ARGV}
return nosuch
x=1
error('boom')
error({err='MY x'})
redis.x=1
redis.register_function('b',function() end)
return redis.breakpoint()
return redis.call('nosuch')
return redis.pcall('nosuch')
redis.call('fcall','a','0')
return redis.call('set',KEYS[1],ARGV[1])
return redis.call('get',KEYS[1])
KEYS[1]='x' return KEYS[1]
return loadstring('return redis.call("ping")')()
return {_G==getmetatable(_G),type(getmetatable(_G))}
local t={} for k in pairs(redis) do t[#t+1]=k end table.sort(t) return t
local t={} for k in pairs(_G) do t[#t+1]=k end table.sort(t) return t
redis.setresp(3) return redis.call('get','nokey')
return {double=3.5}
return redis.sha1hex('')
"""))

section("functions", "FCALL", rf"""
FUNCTION FLUSH
{library("local n redis.register_function('f',function(k,a) n=1 return {k[1] or 'none',a[1] or 'none',#k,#a} end)")}
FCALL f 1 x y z
FCALL F 0
FCALL_RO f 0
FCALL g 0
FCALL_RO g 0
FCALL f x
FCALL f 5
FCALL f -1
FCALL f 99999999999999999999
FCALL f
FCALL
{library("redis.register_function{function_name='r',callback=function() return redis.call('set','a',1) end,flags={'no-writes','allow-oom'},description='does a'}", "ro")}
FCALL r 0
FCALL_RO r 0
FCALL_RO R 0
{library("redis.register_function(5,function() return 1 end)", "five")}
FCALL 5 0
""")

section("functions", "FUNCTION", rf"""
FUNCTION FLUSH
{library("redis.register_function('f',function() return 1 end)", "lib", "")}
{library("redis.register_function('f',function() return 1 end)", "lib", "")}
{library("redis.register_function('f',function() return 1 end)", "lib2", "")}
{library("redis.register_function('F',function() return 1 end)", "lib2", "")}
{library("redis.register_function('f',function() return 2 end)", "lib", "foo ")}
{library("redis.register_function('f',function() return 2 end)", "lib", "replace Replace ")}
FCALL f 0
FUNCTION LIST
FUNCTION LIST WITHCODE
FUNCTION LIST LIBRARYNAME l*
FUNCTION LIST LIBRARYNAME L*
FUNCTION LIST LIBRARYNAME x
FUNCTION LIST LIBRARYNAME
FUNCTION LIST foo
FUNCTION LIST WITHCODE WITHCODE
FUNCTION LIST WITHCODE LIBRARYNAME lib LIBRARYNAME lib
FUNCTION STATS
FUNCTION DELETE nosuch
FUNCTION DELETE LIB
FUNCTION DELETE lib
FCALL f 0
FUNCTION LIST
{library("redis.register_function{function_name='a',callback=function() return 1 end,flags={'no-writes','allow-stale'},description='does a'}", "two")}
FUNCTION LIST
FUNCTION DUMP
FUNCTION FLUSH foo
FUNCTION FLUSH SYNC x
FUNCTION FLUSH ASYNC
FUNCTION FLUSH sync
FUNCTION FLUSH
FUNCTION DUMP
FUNCTION KILL
FUNCTION LOAD x
FUNCTION LOAD "#!lua\nx"
FUNCTION LOAD "#!lua name=a b=c\nx"
FUNCTION LOAD "#!lua name=a"
FUNCTION LOAD "#!lua name=a\n"
FUNCTION LOAD "#!js name=a\nx"
FUNCTION LOAD "#!lua name=a-b\nx"
FUNCTION LOAD
FUNCTION RESTORE x
FUNCTION RESTORE x foo
FUNCTION RESTORE x append x
FUNCTION nosuch
FUNCTION
""")
