-- Builds what a script of a client can see, and returns the function that runs one. LuaSandbox.cs limits memory and time.
--
-- Nothing can interrupt an instruction or a function of C. These rules keep each of them short:
--   1. The time is checked between instructions, before each call, and at each large allocation.
--   2. The arguments of a function of C have a limited size together. Most functions read each of them once.
--   3. A function that does more has a wrapper here, which estimates its work or makes each step a call.
--   4. A script has no metatables, and its tables have a limited number of keys.
-- A script cannot change what the next script sees.
local execute, is_stopped, sha1hex = ...

local MAX_ARGUMENT_BYTES = 16 << 20 -- only the same long string in many places exceeds this
local MAX_PATTERN_STEPS = 5e6 -- some 20 ms
local MAX_ELEMENTS = 1e6      -- of a table with holes; a full one of this length exceeds the memory
local MAX_REPLY_DEPTH = 100
local MISSING = { bit = true, cjson = true, cmsgpack = true, struct = true, coroutine = true, setmetatable = true, xpcall = true }

local find, gsub, sub, byte, format = string.find, string.gsub, string.sub, string.byte, string.format
local concat, tointeger = table.concat, math.tointeger
local getlocal = debug.getlocal

-- The hook. It also runs if a function of C calls another one, with no instruction in between.
local function check_limits(event)
  if is_stopped() then error('stopped', 0) end

  -- The locals of a function of C are its arguments. Up to three of them are not worth counting.
  if event == 'count' or getlocal(2, 5) ~= '(C temporary)' then return end
  local bytes = 0
  for i = 1, math.maxinteger do
    local name, value = getlocal(2, i)
    if not name then return end
    if type(value) == 'string' then bytes = bytes + #value end
    if bytes > MAX_ARGUMENT_BYTES then error('the arguments of a function come to more than 16 MiB', 3) end
  end
end

local function pick(library, names)
  local picked = {}
  for name in names:gmatch('%S+') do picked[name] = library[name] end
  return picked
end

local function text_of(value) return math.type(value) == 'float' and format('%.14g', value) or tostring(value) end -- 5, not 5.0

local function read_only(values)
  return setmetatable({}, { __index = values, __newindex = function() error('Attempt to modify a readonly table', 2) end })
end

-- Strings ---------------------------------------------------------------------------------------------------------------------

-- Returns at least the number of steps of a search. Each repetition, and the start, can divide the text in one more place.
local function steps_of(length, pattern)
  local items = gsub(pattern, '%%(.)', function(class) return find(class, '[b%d]') and '*' or 'x' end) -- %b and %1 read on too
  if find(pattern, '%b', 1, true) then items = gsub(pattern, '%%[b%d]', '*') end -- in %bx%, the last % escapes nothing
  local _, repetitions = gsub(items, '[*+-]', '')
  local _, options = gsub(items, '%?', '')
  local steps = 2.0 ^ options * (#pattern + 1)
  for place = 1, repetitions + (byte(pattern) == byte('^') and 0 or 1) do steps = steps * (length + place) / place end
  return steps
end

local strings = pick(string, 'byte char len lower reverse sub upper')
for name, search in pairs(pick(string, 'find gmatch gsub match')) do
  strings[name] = function(text, pattern, ...)
    local length, items = string.len(text), sub(pattern, 1)
    local steps = name == 'find' and select(2, ...) and length * (1 + #items // 16)
      or steps_of(length, name == 'gmatch' and 'x' .. items or items) -- its ^ is no anchor
    if name == 'gsub' and type((...)) == 'string' then steps = steps + length * #(...) end
    if steps > MAX_PATTERN_STEPS then error('this pattern could take too long for a text of ' .. length .. ' bytes', 2) end
    if name == 'gmatch' then return search(text, pattern) end
    if name == 'gsub' and type((...)) == 'table' then
      local replacements = ... -- a look-up is slow if many keys collide
      return search(text, pattern, function(key) return replacements[key] end, select(2, ...))
    end
    return search(text, pattern, ...)
  end
end

-- Lua 5.1 cuts a fraction off where it needs an integer. Lua 5.4 would fail.
local function whole(number) return math.type(number) == 'float' and (math.modf(number)) or number end

function strings.rep(text, count) return text == '' and '' or string.rep(text, whole(count)) end

function strings.format(form, ...)
  local values, i = table.pack(...), 0
  for kind in string.gmatch(form, '%%[-+ #%d.]*(.?)') do
    i = kind == '%' and i or i + 1
    values[i] = find(kind, '[cdioxX]') and whole(values[i]) or kind == 's' and text_of(values[i]) or values[i]
  end
  return format(form, table.unpack(values, 1, values.n))
end

-- Tables and numbers ----------------------------------------------------------------------------------------------------------

local function bounded(change)
  return function(list, ...)
    if type(list) == 'table' and #list > MAX_ELEMENTS then error('the table is too long', 2) end
    return change(list, ...)
  end
end

local tables = {
  concat = concat,
  getn = rawlen,
  insert = bounded(table.insert),
  remove = bounded(table.remove),
  sort = bounded(function(list, less)
    table.sort(list, less or function(a, b) return a < b end) -- a call for each comparison
  end),
}

local maths = pick(math, 'abs acos asin atan ceil cos deg exp floor fmod huge log max min modf pi rad random sin sqrt tan')
function maths.pow(base, exponent) return base ^ exponent end
function maths.log10(number) return math.log(number, 10) end

-- Commands and replies, by Redis' rules for conversion ------------------------------------------------------------------------

-- Reads a reply in RESP2. Returns it, and the position after it.
local function decode(reply, at)
  local stop = find(reply, '\r', at, true)
  local kind, line = sub(reply, at, at), sub(reply, at + 1, stop - 1)
  at = stop + 2
  if kind == '+' then return { ok = line }, at end
  if kind == '-' then return { err = line }, at end
  local number = tonumber(line)
  if kind == ':' then return number, at end
  if number < 0 then return false, at end
  if kind == '$' then return sub(reply, at, at + number - 1), at + number + 2 end
  local elements = {}
  for i = 1, number do elements[i], at = decode(reply, at) end
  return elements, at
end

local function line_of(kind, text)
  return kind .. gsub(text, '[\r\n]', ' ') .. '\r\n'
end

local function encode(value, parts, null, depth)
  local kind = type(value)
  if kind == 'string' then
    parts[#parts + 1] = '$' .. #value .. '\r\n' .. value .. '\r\n'
  elseif kind == 'number' then
    parts[#parts + 1] = ':' .. (tointeger((math.modf(value))) or math.mininteger) .. '\r\n'
  elseif kind ~= 'table' then
    parts[#parts + 1] = value == true and ':1\r\n' or null
  elseif type(rawget(value, 'err')) == 'string' then
    parts[#parts + 1] = line_of('-', value.err)
  elseif type(rawget(value, 'ok')) == 'string' then
    parts[#parts + 1] = line_of('+', value.ok)
  elseif depth > MAX_REPLY_DEPTH then
    parts[#parts + 1] = '-ERR reached lua stack limit\r\n'
  else
    local count = 0
    while rawget(value, count + 1) ~= nil do count = count + 1 end
    parts[#parts + 1] = '*' .. count .. '\r\n'
    for i = 1, count do encode(value[i], parts, null, depth + 1) end
  end
  return parts
end

local redis = { sha1hex = function(text) return sha1hex(text_of(text)) end, LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3 }
function redis.log() end
function redis.set_repl() end
function redis.replicate_commands() return true end
function redis.status_reply(text) return { ok = text } end

function redis.error_reply(text)
  text = byte(text) == byte('-') and sub(text, 2) or text
  return { err = find(text, ' ', 1, true) and text or 'ERR ' .. text }
end

function redis.pcall(...)
  local arguments = table.pack(...)
  if arguments.n == 0 then return { err = 'ERR Please specify at least one argument for this redis lib call' } end
  for i = 1, arguments.n do
    local argument = arguments[i]
    if type(argument) == 'number' then
      arguments[i] = tointeger(argument) and format('%d', argument) or format('%.17g', argument)
    elseif type(argument) ~= 'string' then
      return { err = 'ERR Lua redis lib command arguments must be strings or integers' }
    end
  end
  return (decode(execute(arguments), 1))
end

function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end

-- The globals -----------------------------------------------------------------------------------------------------------------

local function message_of(problem)
  return type(problem) == 'table' and rawget(problem, 'err') or problem
end

-- A script cannot catch its end, because the hook fails this call too.
local function caught(succeeded, ...)
  if succeeded then return true, ... end
  return false, message_of((...))
end

local globals = pick(_G, 'assert error ipairs next pairs rawequal rawget select tonumber type')
globals.redis, globals.string, globals.table, globals.math = read_only(redis), read_only(strings), read_only(tables), read_only(maths)
globals.unpack, globals.tostring = table.unpack, text_of
function globals.pcall(...) return caught(pcall(...)) end

local environment = read_only(setmetatable(globals, {
  __index = function(_, name)
    local hint = MISSING[name] and ', which Redis has, but Diststore has not' or ''
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'" .. hint, 2)
  end,
}))
globals._G = environment

getmetatable('').__index = strings -- for text:find()

-- Returns the reply. Without keys, only compiles the script, and returns nothing if that succeeds.
return function(source, null, keys, arguments)
  local script, problem = load(source, '@user_script', 't', environment)
  if not script then return line_of('-ERR Error compiling script (new function): ', problem) end
  if not keys then return '' end

  globals.KEYS, globals.ARGV = keys, arguments
  debug.sethook(check_limits, 'c', collectgarbage('count') > 1024 and 1 or 25) -- the comparison of long strings is slow
  local succeeded, result = pcall(script)
  globals.KEYS, globals.ARGV = nil, nil
  if not succeeded then
    local message = message_of(result)
    result = { err = (message == result and 'ERR ' or '') .. tostring(message) .. ' (script: ' .. sha1hex(source) .. ')' }
  end
  return concat(encode(result, {}, null, 1))
end
