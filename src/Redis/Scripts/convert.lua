-- The conversions of Lua 5.1, for the other files. Lua 5.1 has only floats. Lua 5.4 also has integers, and prints the
-- float 5 as 5.0. So functions return whole numbers as integers, as far as a float holds them exactly.
local convert = {}

local MAX_EXACT_INTEGER = 1 << 53
local MAX_PRINTED_INTEGER = 1e14 - 1 -- Lua 5.1 prints 14 digits
local MIN_WRAPPING_BYTES = #'0x8000000000000000'
local MAX_EXACT_DIGITS = 10 -- in any base up to 36
local MAX_UNSIGNED = 2.0 ^ 64
local NUMBER_WORDS = { inf = math.huge, infinity = math.huge, nan = math.abs(0 / 0) }

-- C skips the spaces around a number, and its text ends at a zero. The search is linear, because a word is required.
local SIGN_AND_WORD = '^%s*([+-]?)([^%s\0]+)%s*%f[\0]'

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

-- Reads a float as strtod of C does. Returns nil if the text is no number.
local function read_float(text)
  if not string.find(text, '^%s*[+-]?[%d.iInN]') then
    return nil
  end
  local sign, word = string.match(text, SIGN_AND_WORD)
  if not word then
    return nil
  end

  word = string.lower(word)
  local number
  if string.find(word, '^0x%x+$') then
    number = tonumber(word .. 'p0')
  else
    number = tonumber(word) or NUMBER_WORDS[string.match(word, '^(nan)%([%w_]*%)$') or word]
  end
  return number and (sign == '-' and -(number * 1.0) or number)
end

-- Returns nil if the value is no number, and no text of a number.
function convert.to_number(value)
  local number = tonumber(value)

  -- Lua 5.4 wraps a long hexadecimal integer around, reads "-0" as 0, and refuses "inf".
  if type(value) == 'string' and (not number or #value >= MIN_WRAPPING_BYTES or number == 0 and value ~= '0') then
    number = read_float(value)
  end
  return number and convert.normalize_number(number)
end

-- Both halves are exact, so the sum is rounded only once.
local function unsigned_value(bits)
  return (bits >> 32) * 2.0 ^ 32 + (bits & 0xffffffff)
end

-- Returns whether digits are at least 2^64. A float tells that from its distance to the bits that have wrapped around.
local function overflows(digits, base, bits)
  if base ^ #digits <= MAX_UNSIGNED then
    return false
  end
  local rough, first = 0.0, string.find(digits, '[^0]') or #digits
  for at = first, math.min(#digits, first + 64) do
    rough = rough * base + tonumber(string.sub(digits, at, at), base)
  end
  return rough - unsigned_value(bits) > MAX_UNSIGNED / 2
end

-- Reads an integer as strtoul of C does: it stops at the largest value, and a minus counts back from 2^64.
function convert.to_unsigned(text, base)
  if base < 2 or base > 36 then
    convert.fail("bad argument #2 to 'tonumber' (base out of range)")
  end
  local bits = #text <= MAX_EXACT_DIGITS and tonumber(text, base)
  if bits and bits >= 0 then
    return bits
  end

  local sign, word = string.match(text, SIGN_AND_WORD)
  local digits = word and (base == 16 and string.match(word, '^0[xX](.+)') or word)
  bits = digits and string.find(digits, '^%w') and tonumber(digits, base)
  if not bits then
    return nil
  elseif overflows(digits, base, bits) then
    return MAX_UNSIGNED
  end
  return convert.normalize_number(unsigned_value(sign == '-' and -bits or bits))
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

-- Returns the lowest 32 bits with a sign, as a function of C gets them for a parameter of the type int.
function convert.int32(value)
  if number_type(value) == 'integer' and value >= -0x80000000 and value < 0x80000000 then
    return value
  end
  local whole = math.tointeger((math.modf(convert.number(value)))) or 0
  return ((whole & 0xffffffff) ~ 0x80000000) - 0x80000000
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
