-- The libraries string, table and math, as in Lua 5.1. See sandbox.lua for the rules that keep each step short.

-- The most elements that one call of C reads or moves. To find a hole, it may have to pass all keys of the table.
local ELEMENTS_PER_STEP = 256

local fail, normalize_number = convert.fail, convert.normalize_number
local number, integer, int32, text_of = convert.number, convert.integer, convert.int32, convert.text
local type, select, number_type, move, min = type, select, math.type, table.move, math.min
local metatable_of = debug.getmetatable

-- Strings -------------------------------------------------------------------------------------------------------------

local strings = {
  find = find_pattern, match = match_pattern, gmatch = match_each, gfind = match_each, format = format_string,
}
for _, name in ipairs({ 'len', 'lower', 'reverse', 'upper' }) do
  local native = string[name]
  strings[name] = function(text)
    return native(text_of(text))
  end
end

-- Returns the bounds of a match, and its replacement from a function or a table; false or nil keeps the match.
local function look_up(replacement, text, first, last, ...)
  if not first then
    return nil
  elseif type(replacement) == 'table' then
    return first, last, replacement[... or string.sub(text, first, last)]
  elseif ... then
    return first, last, replacement(...)
  end
  return first, last, replacement(string.sub(text, first, last))
end

function strings.gsub(text, pattern, replacement, max_count)
  local kind = type(replacement)
  if kind ~= 'function' and kind ~= 'table' then
    return replace_pattern(text, pattern, replacement, max_count)
  end

  text, pattern, max_count = text_of(text), text_of(pattern), integer(max_count, math.maxinteger)
  if string.sub(pattern, 1, 1) == '^' then
    max_count = min(max_count, 1)
  end
  local parts, count, at, copied_to = {}, 0, 1, 1
  while count < max_count and at <= #text + 1 do
    local first, last, value = look_up(replacement, text, search_pattern(text, pattern, at))
    if not first then
      break
    end
    count = count + 1
    if value then
      parts[#parts + 1] = string.sub(text, copied_to, first - 1)
      parts[#parts + 1] = text_of(value)
      copied_to = last + 1
    end
    at = math.max(first, last) + 1
  end
  parts[#parts + 1] = string.sub(text, copied_to)
  return table.concat(parts), count
end

function strings.sub(text, first, last)
  return string.sub(text_of(text), integer(first), integer(last, -1))
end

function strings.byte(text, first, last)
  first = integer(first, 1)
  return string.byte(text_of(text), first, integer(last, first))
end

function strings.char(...)
  local codes = table.pack(...)
  for i = 1, codes.n do
    codes[i] = integer(codes[i])
  end
  return string.char(table.unpack(codes, 1, codes.n))
end

function strings.rep(text, count)
  if text == '' then
    return ''
  end
  return string.rep(text_of(text), integer(count))
end

operators.string_metatable.__index = strings
debug.setmetatable('', operators.string_metatable)

-- Tables --------------------------------------------------------------------------------------------------------------

local tables = {}

-- Lua 5.1's functions use raw access, and so bypass a metatable that the script has set. The metatables of the read-only
-- tables stay in effect.
local function has_own_metatable(list)
  if type(list) ~= 'table' then
    fail('bad argument (table expected, got %s)', type(list))
  end
  local metatable = metatable_of(list)
  return metatable and metatable.is_of_script
end

-- Returns the list, or a view of it that bypasses its metatable.
local function raw(list)
  if not has_own_metatable(list) then
    return list
  end
  return setmetatable({}, {
    __index = function(_, index) return rawget(list, index) end,
    __newindex = function(_, index, value) rawset(list, index, value) end,
    __len = function() return #list end,
    __metatable = false,
  })
end

local function next_raw_element(list, index)
  local value = rawget(list, index + 1)
  if value ~= nil then
    return index + 1, value
  end
end

local function raw_ipairs(list)
  if has_own_metatable(list) then
    return next_raw_element, list, 0
  end
  return ipairs(list)
end

function tables.getn(list)
  return #raw(list)
end

function tables.insert(list, ...)
  list = raw(list)
  local length = #list
  local count = select('#', ...)
  if count == 1 then
    list[length + 1] = ...
    return
  elseif count ~= 2 then
    fail("wrong number of arguments to 'insert'")
  end

  local position, value = ...
  position = integer(position)
  if position >= 1 then
    while length - position >= ELEMENTS_PER_STEP do
      local first = length - ELEMENTS_PER_STEP + 1
      move(list, first, length, first + 1)
      length = first - 1
    end
    move(list, position, length, position + 1)
  end
  list[position] = value
end

function tables.remove(list, position)
  list = raw(list)
  local length = #list
  position = integer(position, length)
  if position < 1 or position > length then
    return
  end

  local value = list[position]
  for target = position, length - 1, ELEMENTS_PER_STEP do
    move(list, target + 1, target + min(ELEMENTS_PER_STEP, length - target), target)
  end
  list[length] = nil
  return value
end

local function unpack(list, first, last)
  list = raw(list)
  first, last = integer(first, 1), integer(last, #list)
  local count = last - first + 1
  if count <= ELEMENTS_PER_STEP then
    return table.unpack(list, first, last)
  end

  -- The copy begins with a slot for each element, so its holes are found at once. Its size is odd, because LuaLimits.cs
  -- would take some even sizes for the keys of a table.
  local copy = { table.unpack({}, 1, count | 1) }
  for done = 0, count - 1, ELEMENTS_PER_STEP do
    move(list, first + done, first + min(done + ELEMENTS_PER_STEP, count) - 1, done + 1, copy)
  end
  return table.unpack(copy, 1, count)
end

function tables.sort(list, less)
  table.sort(raw(list), less and function(a, b) return less(a, b) end or convert.is_less)
end

function tables.concat(list, separator, first, last)
  list = raw(list)
  local length = #list
  local texts, count = {}, 0
  for i = integer(first, 1), integer(last, length) do
    count = count + 1
    texts[count] = text_of(list[i])
  end
  return table.concat(texts, text_of(separator or ''))
end

function tables.maxn(values)
  local highest = 0
  for key in next, values do
    if number_type(key) and key > highest then
      highest = key
    end
  end
  return highest
end

function tables.foreach(values, visit)
  for key, value in next, values do
    local result = visit(key, value)
    if result ~= nil then
      return result
    end
  end
end

function tables.foreachi(list, visit)
  list = raw(list)
  for i = 1, #list do
    local result = visit(i, list[i])
    if result ~= nil then
      return result
    end
  end
end

-- Numbers -------------------------------------------------------------------------------------------------------------

local maths = { huge = math.huge, pi = math.pi }
local UNARY = {
  floor = function(x) return x // 1 end,
  ceil = function(x) return -(-x // 1) end, -- it can be -0
  log10 = function(x) return math.log(x, 10) end,
  deg = function(x) return x / (math.pi / 180) end,
  sinh = hyperbolic_sine,
  cosh = hyperbolic_cosine,
  tanh = hyperbolic_tangent,
}
for name in string.gmatch('abs acos asin atan cos exp log rad sin sqrt tan', '%S+') do
  UNARY[name] = math[name]
end
for name, calculate in pairs(UNARY) do
  maths[name] = function(x)
    return normalize_number(calculate(number(x) * 1.0))
  end
end

local BINARY = {
  atan2 = math.atan,
  fmod = math.fmod,
  mod = math.fmod,
  pow = function(a, b) return a ^ b end,
  ldexp = function(mantissa, exponent) return scale_by_two(mantissa, int32(exponent)) end,
}
for name, calculate in pairs(BINARY) do
  maths[name] = function(a, b)
    return normalize_number(calculate(number(a) * 1.0, number(b) * 1.0))
  end
end

function maths.modf(x)
  x = number(x) * 1.0
  local sign = (x < 0 or 1 / x < 0) and -1.0 or 1.0 -- both parts have it, also a zero
  local whole, fraction = math.modf(x * sign)
  return normalize_number(whole * sign), normalize_number(fraction * sign)
end

function maths.frexp(x)
  local mantissa, exponent = number(x) * 1.0, 0
  if mantissa ~= 0 and math.abs(mantissa) < math.huge then
    while math.abs(mantissa) >= 1 do
      mantissa, exponent = mantissa / 2, exponent + 1
    end
    while math.abs(mantissa) < 0.5 do
      mantissa, exponent = mantissa * 2, exponent - 1
    end
  end
  return normalize_number(mantissa), exponent
end

for name, choose in pairs({ min = math.min, max = math.max }) do
  maths[name] = function(...)
    local values = table.pack(...)
    local chosen = number(values[1])
    for i = 2, values.n do
      chosen = choose(chosen, number(values[i]))
    end
    return normalize_number(chosen)
  end
end

-- Redis has the generator lrand48 of POSIX, and takes 32 bits of each argument.
local RANDOM_MULTIPLIER, RANDOM_INCREMENT, RANDOM_MASK = 0x5deece66d, 0xb, (1 << 48) - 1
local MAX_RANDOM = (1 << 31) - 1
local random_state

local function set_random_state(state)
  random_state = state
end

function maths.randomseed(seed)
  random_state = int32(seed) << 16 | 0x330e
end

function maths.random(...)
  random_state = random_state * RANDOM_MULTIPLIER + RANDOM_INCREMENT & RANDOM_MASK
  local fraction = (random_state >> 17) % MAX_RANDOM / MAX_RANDOM
  local count, first, second = select('#', ...), ...
  if count == 0 then
    return fraction
  elseif count > 2 then
    fail('wrong number of arguments')
  end

  local low, high = count == 1 and 1 or int32(first), int32(count == 1 and first or second)
  if low > high then
    fail("bad argument #%d to 'random' (interval is empty)", count)
  end
  return math.floor(fraction * int32(high - low + 1)) + low
end

return {
  string = strings, table = tables, math = maths, unpack = unpack, ipairs = raw_ipairs,
  set_random_state = set_random_state,
}
