-- The conversions of Lua 5.1, for the other files. Lua 5.1 has only floats. Lua 5.4 also has integers, and prints the
-- float 5 as 5.0. So functions return whole numbers as integers, as far as a float holds them exactly.
local convert = {}

local MAX_EXACT_INTEGER = 1 << 53
local MAX_PRINTED_INTEGER = 1e14 - 1 -- Lua 5.1 prints 14 digits
local MAX_NUMBER_WORD_BYTES = 16
local NUMBER_WORDS = { inf = math.huge, infinity = math.huge, nan = 0 / 0 }

local type, tonumber, number_type = type, tonumber, math.type

-- Raises an error without a position, because a position in these files means nothing to the author of a script.
function convert.fail(form, ...)
  error(string.format(form, ...), 0)
end

function convert.normalize_number(number)
  if number == 0 then
    return 1 / number < 0 and number or 0 -- only a float can be -0
  elseif number >= -MAX_EXACT_INTEGER and number <= MAX_EXACT_INTEGER then
    return number // 1 == number and number // 1 | 0 or number
  end
  return number + 0.0
end

-- Returns nil if the value is no number, and no text of a number.
function convert.to_number(value)
  local number = tonumber(value)
  if number then
    return convert.normalize_number(number)
  end
  if type(value) ~= 'string' or #value > MAX_NUMBER_WORD_BYTES then
    return nil
  end
  local sign, word = string.match(string.lower(value), '^%s*([+-]?)(%a+)%s*$')
  number = NUMBER_WORDS[word]
  if number and sign == '-' then
    return -number
  end
  return number
end

function convert.number(value)
  if number_type(value) then
    return value
  end
  return convert.to_number(value) or convert.fail('bad argument (number expected, got %s)', type(value))
end

-- Cuts a fraction off, where Lua 5.4 would fail. Returns the default for nil, if there is one.
function convert.integer(value, default)
  if number_type(value) == 'integer' then
    return value
  end
  if value == nil and default then
    return default
  end
  local whole = math.modf(convert.number(value))
  return math.tointeger(whole) or (whole > 0 and math.maxinteger or math.mininteger)
end

function convert.to_text(value)
  local kind = number_type(value)
  if kind == 'float' or kind and (value > MAX_PRINTED_INTEGER or value < -MAX_PRINTED_INTEGER) then
    return string.format('%.14g', value)
  end
  return tostring(value)
end

function convert.text(value)
  if type(value) == 'string' then
    return value
  end
  if not number_type(value) then
    convert.fail('bad argument (string expected, got %s)', type(value))
  end
  return convert.to_text(value)
end

function convert.is_less(a, b)
  return a < b
end

return convert
