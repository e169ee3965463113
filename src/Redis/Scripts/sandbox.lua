-- Builds the globals that scripts see, and defines compile(), run() and clean_up() for LuaSandbox.cs.
-- The real globals are only for these files: one for each file, and one for each function of LuaSandbox.cs.
--
-- Nothing can interrupt an instruction or a function of C. These rules keep each of them short:
--   1. The time is checked between instructions, and at each large allocation. Large values cause more checks.
--   2. A script gets only those functions of C that read a few arguments once. A table can hold one long string many
--      times, so a loop in Lua converts the arguments of all others.
--   3. Tables have a limited number of keys. If a function of C calls back in a loop, it calls a function of Lua.
--      Otherwise it gets only a few elements of a script's table at a time.
--   4. No code of a script runs while hooks are off: in a finalizer, or in the message handler for an error of a hook.
-- A script cannot change what the next script sees, and none of its values outlive it.
local MAX_SOURCE_BYTES = 256 << 10
local MAX_BREAKS = 4000 -- the compiler resolves them in one step, which is quadratic
local SOURCE_PIECE_BYTES = 128
local MAX_LEVELS_TO_SCRIPT = 20
local CHUNK_NAME = '@user_script'
local READ_ONLY_ERROR = 'Attempt to modify a readonly table'
local UNSUPPORTED_GLOBALS = { coroutine = true, getfenv = true, setfenv = true, newproxy = true }

local fail, type, execute = convert.fail, type, execute

local shared = {} -- the contents of each read-only table

local function refuse_write()
  error(READ_ONLY_ERROR, 2)
end

local NO_METATABLE = setmetatable({}, { __newindex = refuse_write, __metatable = false })
shared[NO_METATABLE] = {}

local function read_only(values)
  -- pairs() must not return the contents, because a script could change them.
  local function next_value(_, key)
    return next(values, key)
  end
  local view = setmetatable({}, {
    __index = values,
    __newindex = refuse_write,
    __pairs = function(self) return next_value, self end,
    __metatable = NO_METATABLE,
  })
  shared[view] = values
  return view
end

-- The library redis ---------------------------------------------------------------------------------------------------

local protocol -- of the replies to the running script's calls

local redis = {
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  REDIS_VERSION = '7.2.4', REDIS_VERSION_NUM = 0x070204,
}

function redis.call(...)
  local reply, has_failed = execute(protocol, ...)
  if has_failed then
    error(reply)
  end
  return reply
end

function redis.pcall(...)
  return (execute(protocol, ...))
end

function redis.setresp(version)
  if version ~= 2 and version ~= 3 then
    fail('RESP version must be 2 or 3.')
  end
  protocol = version
end

function redis.sha1hex(...)
  if select('#', ...) ~= 1 then
    fail('wrong number of arguments')
  end
  return sha1hex(convert.text(... or ''))
end

function redis.status_reply(text)
  return { ok = convert.text(text) }
end

function redis.error_reply(text)
  text = convert.text(text)
  if string.sub(text, 1, 1) == '-' then
    text = string.sub(text, 2)
  end
  if not string.find(text, ' ', 1, true) then
    text = text == '' and 'ERR' or 'ERR ' .. text
  end
  return { err = text }
end

function redis.replicate_commands()
  return true
end

function redis.set_repl() end

function redis.log() end

-- The globals ---------------------------------------------------------------------------------------------------------

local globals = {
  _VERSION = 'Lua 5.1',
  assert = assert,
  error = error,
  getmetatable = getmetatable,
  ipairs = standard.ipairs,
  next = next,
  pairs = pairs,
  rawequal = rawequal,
  select = select,
  tostring = convert.to_text,
  type = type,
  unpack = standard.unpack,
  bit = read_only(bit),
  cjson = read_only(cjson.library),
  cmsgpack = read_only(cmsgpack),
  math = read_only(standard.math),
  redis = read_only(redis),
  string = read_only(standard.string),
  struct = read_only(struct),
  table = read_only(standard.table),
}
local environment = read_only(globals)
globals._G = environment

setmetatable(globals, {
  __index = function(_, name)
    local hint = UNSUPPORTED_GLOBALS[name] and ', which Redis has, but Diststore has not' or ''
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'" .. hint, 2)
  end,
})

function globals.tonumber(value, base)
  if base == nil or convert.int32(base) == 10 then
    return convert.to_number(value)
  end
  return convert.to_unsigned(convert.text(value), convert.int32(base))
end

function globals.collectgarbage(option)
  return option == 'count' and collectgarbage('count') or 0
end

function globals.gcinfo()
  return math.floor(collectgarbage('count'))
end

local function check_writable(values)
  if type(values) ~= 'table' then
    fail('bad argument (table expected, got %s)', type(values))
  elseif shared[values] then
    error(READ_ONLY_ERROR, 3)
  end
end

function globals.rawget(values, key)
  return rawget(shared[values] or values, key)
end

function globals.rawset(values, key, value)
  check_writable(values)
  return rawset(values, key, value)
end

local METAMETHODS = {
  '__add', '__call', '__concat', '__div', '__le', '__lt', '__mod', '__mul', '__pow', '__sub', '__unm',
}

-- The table gets a copy with the metamethods of Lua 5.1. So it has no finalizer, and no weak keys, which can make one
-- step of the garbage collector quadratic.
function globals.setmetatable(values, metatable)
  check_writable(values)
  if metatable == nil then
    return debug.setmetatable(values, nil)
  end

  local copy = { __metatable = rawget(metatable, '__metatable') or metatable, is_of_script = true }

  -- A script can set a metamethod after it has called setmetatable. Without these four, it would not even get an error.
  function copy.__index(object, key)
    local method = rawget(metatable, '__index')
    if type(method) == 'function' then
      return method(object, key)
    end
    return method and method[key]
  end

  function copy.__newindex(object, key, value)
    local method = rawget(metatable, '__newindex') or rawset
    if type(method) == 'function' then
      return method(object, key, value)
    end
    method[key] = value
  end

  function copy.__eq(left, right)
    return (rawget(metatable, '__eq') or rawequal)(left, right)
  end

  function copy.__tostring(object)
    local method = rawget(metatable, '__tostring')
    return method and method(object) or string.format('table: %p', object)
  end

  for _, name in ipairs(METAMETHODS) do
    local method = rawget(metatable, name)
    if type(method) == 'function' then
      copy[name] = operators.without_marks(name, method)
    end
  end
  return debug.setmetatable(values, copy)
end

-- Returns the text of an error that redis.call has raised; nil for any other error.
local function reply_text_of(problem)
  local text = type(problem) == 'table' and rawget(problem, 'err')
  return type(text) == 'string' and text or nil
end

local function finish_call(handle, has_succeeded, ...)
  if has_succeeded then
    return true, ...
  end
  return false, handle((...))
end

local function unwrap(problem)
  return reply_text_of(problem) or problem
end

-- A script cannot catch a limit, because the next instruction fails again.
function globals.pcall(...)
  return finish_call(unwrap, pcall(...))
end

function globals.xpcall(action, handle)
  return finish_call(handle, pcall(action))
end

-- The compiler gets the source in pieces, so that the time is checked in between. It is quadratic for some sources.
local function load_source(source, name)
  if #source > MAX_SOURCE_BYTES then
    return nil, 'a script may have at most ' .. MAX_SOURCE_BYTES .. ' bytes'
  end
  local _, breaks = string.gsub(source, 'break', '')
  if breaks > MAX_BREAKS then
    return nil, 'a script may have the word break at most ' .. MAX_BREAKS .. ' times'
  end

  source = translate(source)
  local at = 1
  local function read_piece()
    at = at + SOURCE_PIECE_BYTES
    return string.sub(source, at - SOURCE_PIECE_BYTES, at - 1)
  end
  return load(read_piece, name, 't', environment)
end

function globals.loadstring(source)
  return load_source(convert.text(source), '=(loadstring)')
end

-- The functions for LuaSandbox.cs -------------------------------------------------------------------------------------

local FLAGS = {
  ['no-writes'] = true, ['allow-oom'] = true, ['allow-stale'] = true, ['no-cluster'] = true,
  ['allow-cross-slot-keys'] = true,
}

-- Reads a line such as "#!lua flags=no-writes,allow-oom" into a set. Returns the error, or nil.
local function read_shebang(line, flags)
  local words = string.gmatch(line, '%S+')
  local engine = words()
  if engine ~= '#!lua' then
    return 'Unexpected engine in script shebang: ' .. engine
  end
  for option in words do
    if string.sub(option, 1, #'flags=') ~= 'flags=' then
      return 'Unknown lua shebang option: ' .. option
    end
    for flag in string.gmatch(string.sub(option, #'flags=' + 1), '[^,]+') do
      if not FLAGS[flag] then
        return 'Unexpected flag in script shebang: ' .. flag
      end
      flags[flag] = true
    end
  end
end

-- Returns the flags no-writes and allow-oom, and then the script or the text of an error.
function compile(source)
  local flags = {}
  local shebang = string.match(source, '^#![^\n]*')
  if shebang then
    local problem = read_shebang(shebang, flags)
    if problem then
      return false, false, 'ERR ' .. problem
    end
    source = string.sub(source, #shebang + 1)
  end

  local script, problem = load_source(source, CHUNK_NAME)
  return flags['no-writes'], flags['allow-oom'], script or 'ERR Error compiling script (new function): ' .. problem
end

local running_script, running_digest

-- The message handler. Returns the reply for an error, with the line of the script.
local function describe(problem)
  local text = reply_text_of(problem)
  if not text then
    text = 'ERR ' .. (type(problem) == 'table' and 'unknown error' or convert.to_text(problem))
  end
  text = text .. ' script: ' .. running_digest
  for level = 2, MAX_LEVELS_TO_SCRIPT do
    local frame = debug.getinfo(level, 'Sl')
    if frame and frame.source == CHUNK_NAME then
      return { err = text .. ', on ' .. CHUNK_NAME .. ':' .. frame.currentline .. '.' }
    end
  end
  return { err = text }
end

-- Returns the protocol that the script has chosen, and its result.
function run(script, digest, seed, keys, arguments)
  protocol, running_script, running_digest = 2, script, digest
  globals.KEYS, globals.ARGV = keys, arguments
  standard.set_random_state(seed)
  local has_succeeded, result = xpcall(script, describe)
  if not has_succeeded and type(result) ~= 'table' then
    result = describe(result) -- an error in the handler, or for lack of memory
  end
  return protocol, result
end

-- Drops all that a script has left. run() cannot do that, because it ends with a script that is stopped.
function clean_up()
  if running_script then
    debug.setupvalue(running_script, 1, environment) -- the script may have assigned to _ENV
    running_script, globals.KEYS, globals.ARGV = nil, nil, nil
    cjson.reset()
    operators.reset()
  end
end

-- LuaLimits.cs recognizes a buffer by the userdata just before it. The first buffer also creates a metatable.
string.rep(' ', MAX_SOURCE_BYTES)

-- LuaLimits.cs takes this hook, and sets it when a script must end, or a function of .NET has failed.
debug.sethook(function() error(take_problem(), 0) end, '', 1 << 30)
