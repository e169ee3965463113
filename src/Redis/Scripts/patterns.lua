-- string.find, match, gmatch and gsub. Nothing can interrupt Lua's own matcher, and it can take exponential time.
-- This one backtracks in Lua, so each step counts toward the script's time. Lua's matcher gets only work with a
-- known bound.
local patterns = {}

local MAX_PATTERN_BYTES = 64 << 10
local MAX_CAPTURES = 32
local MAX_NATIVE_STEPS = 4 << 20 -- bytes of the text times bytes of the class; some 10 ms
local MAX_NATIVE_SEARCH_STEPS = 1 << 20 -- in the worst case of a whole search
local MAX_NATIVE_ITEMS = 64 -- Lua's matcher refuses to recurse deeply
local FIRST_WINDOW_BYTES = 32
local MAX_NATIVE_NEEDLE_BYTES = 64
local REPETITIONS = { ['*'] = true, ['+'] = true, ['-'] = true, ['?'] = true }

local find, sub, byte = string.find, string.sub, string.byte
local fail, text_of, integer = convert.fail, convert.text, convert.integer

-- Compiling -----------------------------------------------------------------------------------------------------------

-- Returns the class at a position as a pattern for one byte, and the position after it.
local function read_class(pattern, at)
  local first = sub(pattern, at, at)
  if first == '%' then
    if at == #pattern then
      fail("malformed pattern (ends with '%%')")
    end
    return sub(pattern, at, at + 1), at + 2
  end
  if first ~= '[' then
    return find(first, '[%w.]') and first or '%' .. first, at + 1
  end

  local last = sub(pattern, at + 1, at + 1) == '^' and at + 2 or at + 1
  repeat -- the first byte of a set can be ]
    if last > #pattern then
      fail("malformed pattern (missing ']')")
    end
    last = last + (sub(pattern, last, last) == '%' and 2 or 1)
  until sub(pattern, last, last) == ']'
  return sub(pattern, at, last), last + 1
end

-- Returns the item at a position, and the position after it. The list "open" has the captures that have not ended.
local function read_item(pattern, at, program, open)
  local first, second = sub(pattern, at, at), sub(pattern, at + 1, at + 1)
  if first == '(' then
    program.captures = program.captures + 1
    if second == ')' then
      return { kind = 'position', capture = program.captures }, at + 2
    end
    open[#open + 1] = program.captures
    return { kind = 'open', capture = program.captures }, at + 1
  elseif first == ')' then
    return { kind = 'close', capture = table.remove(open) or fail('invalid pattern capture') }, at + 1
  elseif first == '$' and at == #pattern then
    return { kind = 'end' }, at + 1
  elseif first == '%' and second == 'b' then
    if at + 3 > #pattern then
      fail('unbalanced pattern')
    end
    return { kind = 'native', one = '^' .. sub(pattern, at, at + 3) }, at + 4
  elseif first == '%' and second == 'f' then
    local set, after = read_class(pattern, at + 2)
    return { kind = 'native', one = '^%f' .. set }, after
  elseif first == '%' and find(second, '%d') then
    return { kind = 'reference', capture = tonumber(second) }, at + 2
  end

  local class, after = read_class(pattern, at)
  local item = { kind = 'native', class = class, one = '^' .. class, run = '^' .. class .. '*' }
  local repetition = sub(pattern, after, after)
  if REPETITIONS[repetition] then
    item.kind = repetition
    return item, after + 1
  end
  return item, after
end

local function is_required(item)
  return item.class and (item.kind == 'native' or item.kind == '+')
end

-- Returns a pattern for a run of the bytes with which no match can begin; nil if there is no such pattern.
local function skip_pattern_of(program)
  for _, item in ipairs(program) do
    if not item.capture then
      local class = item.class
      if not is_required(item) or class == '.' or sub(class, 1, 2) == '[^' then
        return nil
      end
      return '^[^' .. (sub(class, 1, 1) == '[' and sub(class, 2, -2) or class) .. ']*'
    elseif item.kind == 'reference' then
      return nil
    end
  end
end

-- Returns the length of the longest text that Lua's matcher may search as a whole; -1 if there is none. It tries each
-- start, and each length of each repetition. A greedy repetition at the end of the pattern is never tried again.
local function max_native_text_bytes_of(program, pattern)
  if #program > MAX_NATIVE_ITEMS then
    return -1
  end

  local degree, is_at_end = 1, true
  for index = #program, 1, -1 do
    local item = program[index]
    local kind = item.kind
    if kind == 'reference' or (kind == 'native' and not item.class) then
      return -1
    elseif REPETITIONS[kind] and not is_at_end then
      degree = degree + 1
    end
    is_at_end = is_at_end and item.capture ~= nil
  end
  return math.floor((MAX_NATIVE_SEARCH_STEPS / (#pattern + 1)) ^ (1 / degree)) - 1
end

local function may_match_nothing(program)
  for _, item in ipairs(program) do
    if is_required(item) then
      return false
    end
  end
  return true
end

local programs = setmetatable({}, { __mode = 'v' }) -- by pattern, until the next garbage collection

-- Returns the list of a pattern's items.
local function compile(pattern)
  local program = programs[pattern]
  if program then
    return program
  end
  if #pattern > MAX_PATTERN_BYTES then
    fail('a pattern may have at most %d bytes', MAX_PATTERN_BYTES)
  end

  program = { captures = 0, is_anchored = sub(pattern, 1, 1) == '^' }
  local open = {}
  local at = program.is_anchored and 2 or 1
  while at <= #pattern do
    program[#program + 1], at = read_item(pattern, at, program, open)
  end
  if #open > 0 then
    fail('unfinished capture')
  elseif program.captures > MAX_CAPTURES then
    fail('too many captures')
  end
  program.skip_pattern = not program.is_anchored and skip_pattern_of(program)
  program.max_native_text_bytes = max_native_text_bytes_of(program, pattern)
  program.may_match_nothing = may_match_nothing(program)
  programs[pattern] = program
  return program
end

-- Matching ------------------------------------------------------------------------------------------------------------

-- Returns the position after the longest run of a class. A long text is read in windows, so that each step is short.
local function skip(text, run, at)
  local max_bytes = MAX_NATIVE_STEPS // #run
  if #text - at < max_bytes then
    local _, last = find(text, run, at)
    return last + 1
  end

  local bytes = FIRST_WINDOW_BYTES
  while true do
    local _, length = find(sub(text, at, at + bytes - 1), run)
    at = at + length
    if length < bytes then
      return at
    end
    bytes = math.min(2 * bytes, max_bytes)
  end
end

-- Matches the items from an index on. Returns the position after the match, or nil.
-- Capture n begins at bounds[n] and ends before bounds[-n]. A position capture has no end.
local function match_items(text, program, first_index, at, bounds)
  for index = first_index, #program do
    local item = program[index]
    local kind = item.kind
    if kind == 'native' then
      local _, last = find(text, item.one, at)
      if not last then
        return nil
      end
      at = last + 1
    elseif kind == 'open' or kind == 'position' then
      bounds[item.capture] = at
    elseif kind == 'close' then
      bounds[-item.capture] = at
    elseif kind == 'end' then
      return at > #text and at or nil
    elseif kind == 'reference' then
      local after = bounds[-item.capture] or fail('invalid capture index')
      local captured = sub(text, bounds[item.capture], after - 1)
      if sub(text, at, at + #captured - 1) ~= captured then
        return nil
      end
      at = at + #captured
    elseif kind == '-' then
      while true do
        local after = match_items(text, program, index + 1, at, bounds)
        if after or not find(text, item.one, at) then
          return after
        end
        at = at + 1
      end
    else
      local longest
      if kind == '?' then
        longest = find(text, item.one, at) and at + 1 or at
      else
        longest = skip(text, item.run, at)
      end
      for rest = longest, kind == '+' and at + 1 or at, -1 do
        local after = match_items(text, program, index + 1, rest, bounds)
        if after then
          return after
        end
      end
      return nil
    end
  end
  return at
end

-- Returns the bounds of the first match from a position on, or nil. The whole match is from "first" to before "after".
local function search(text, program, at)
  local bounds = {}
  while at <= #text + 1 do
    if program.skip_pattern then
      at = skip(text, program.skip_pattern, at)
    end
    local after = match_items(text, program, 1, at, bounds)
    if after then
      bounds.first, bounds.after = at, after
      return bounds
    elseif program.is_anchored then
      return nil
    end
    at = at + 1
  end
end

-- Returns the captures from a number on.
local function captures_from(number, text, program, bounds)
  if number <= program.captures then
    local after = bounds[-number]
    local capture = after and sub(text, bounds[number], after - 1) or bounds[number]
    return capture, captures_from(number + 1, text, program, bounds)
  end
end

local function captures_or_match(text, program, bounds)
  if program.captures == 0 then
    return sub(text, bounds.first, bounds.after - 1)
  end
  return captures_from(1, text, program, bounds)
end

local function start_of(text, position)
  position = integer(position, 1)
  if position < 0 then
    position = #text + position + 1
  end
  return math.max(1, math.min(position, #text + 1))
end

local function find_plain(text, needle, at)
  local head = sub(needle, 1, MAX_NATIVE_NEEDLE_BYTES)
  local first = find(text, head, at, true)
  while first and sub(text, first, first + #needle - 1) ~= needle do
    first = find(text, head, first + 1, true)
  end
  if not first then
    return nil
  end
  return first, first + #needle - 1
end

-- The functions -------------------------------------------------------------------------------------------------------

function patterns.find(text, pattern, position, is_plain)
  text, pattern = text_of(text), text_of(pattern)
  if is_plain or (#pattern <= MAX_PATTERN_BYTES and not find(pattern, '[$^*+?.([%%-]')) then
    return find_plain(text, pattern, start_of(text, position))
  end
  local program = compile(pattern)
  if #text <= program.max_native_text_bytes then
    return find(text, pattern, start_of(text, position))
  end
  local bounds = search(text, program, start_of(text, position))
  if not bounds then
    return nil
  end
  return bounds.first, bounds.after - 1, captures_from(1, text, program, bounds)
end

function patterns.match(text, pattern, position)
  text, pattern = text_of(text), text_of(pattern)
  local program = compile(pattern)
  if #text <= program.max_native_text_bytes then
    return string.match(text, pattern, start_of(text, position))
  end
  local bounds = search(text, program, start_of(text, position))
  if not bounds then
    return nil
  end
  return captures_or_match(text, program, bounds)
end

function patterns.gmatch(text, pattern)
  text, pattern = text_of(text), text_of(pattern)
  local program = compile(sub(pattern, 1, 1) == '^' and '%' .. pattern or pattern) -- here, ^ is no anchor

  -- Unlike Lua 5.1, Lua 5.4 skips an empty match at the end of another match.
  if #text <= program.max_native_text_bytes and not program.may_match_nothing then
    return string.gmatch(text, pattern)
  end

  local at = 1
  return function()
    local bounds = search(text, program, at)
    if bounds then
      at = math.max(bounds.after, bounds.first + 1)
      return captures_or_match(text, program, bounds)
    end
  end
end

-- Returns the replacement for a match; false or nil keeps the match.
local function replace(replacement, text, program, bounds)
  if type(replacement) == 'function' then
    return replacement(captures_or_match(text, program, bounds))
  elseif type(replacement) == 'table' then
    return replacement[captures_or_match(text, program, bounds)]
  elseif not find(replacement, '%', 1, true) then
    return replacement
  end

  local captures = { [0] = sub(text, bounds.first, bounds.after - 1), captures_or_match(text, program, bounds) }
  return (string.gsub(replacement, '%%(.)', function(escaped)
    if not find(escaped, '%d') then
      return escaped
    end
    return captures[byte(escaped) - byte('0')] or fail('invalid capture index')
  end))
end

function patterns.gsub(text, pattern, replacement, max_count)
  text, max_count = text_of(text), integer(max_count, math.maxinteger)
  if type(replacement) ~= 'function' and type(replacement) ~= 'table' then
    replacement = text_of(replacement)
  end

  local program = compile(text_of(pattern))
  local parts, count, at, copied_to = {}, 0, 1, 1
  while count < max_count do
    local bounds = search(text, program, at)
    if not bounds then
      break
    end
    count = count + 1
    local value = replace(replacement, text, program, bounds)
    if value then
      parts[#parts + 1] = sub(text, copied_to, bounds.first - 1)
      parts[#parts + 1] = text_of(value)
      copied_to = bounds.after
    end
    if program.is_anchored then
      break
    end
    at = bounds.after > bounds.first and bounds.after or bounds.first + 1
  end
  parts[#parts + 1] = sub(text, copied_to)
  return table.concat(parts), count
end

return patterns
