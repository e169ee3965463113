-- The library bit: operations on 32 bits. Results have a sign.
local bit = {}

local MASK = 0xffffffff
local SIGN = 0x80000000
local MAX_SHIFTED = 1 << 51
local SHIFT_TO_LOW_BITS = 3.0 * MAX_SHIFTED

-- Redis adds a constant that moves a number to the low bits of its float. That rounds a tie to the even number, and
-- gives other bits than the lowest for a larger number.
local function unsigned(value)
  local number = convert.number(value)
  local whole = math.tointeger(number)
  if whole and whole > -MAX_SHIFTED and whole < MAX_SHIFTED then
    return whole & MASK
  end
  return (string.unpack('<I4', string.pack('<d', number + SHIFT_TO_LOW_BITS)))
end

local function signed(bits)
  return ((bits & MASK) ~ SIGN) - SIGN
end

function bit.tobit(value)
  return signed(unsigned(value))
end

function bit.bnot(value)
  return signed(~unsigned(value))
end

function bit.bswap(value)
  return (string.unpack('<i4', string.pack('>I4', unsigned(value))))
end

-- A negative number of digits asks for upper case.
function bit.tohex(value, digits)
  digits = digits and bit.tobit(digits) or 8
  local text = string.format(digits < 0 and '%08X' or '%08x', unsigned(value))
  return string.sub(text, 9 - math.min(math.abs(digits), 8))
end

local COMBINATIONS = {
  band = function(a, b) return a & b end,
  bor = function(a, b) return a | b end,
  bxor = function(a, b) return a ~ b end,
}
for name, combine in pairs(COMBINATIONS) do
  bit[name] = function(...)
    local values = table.pack(...)
    local bits = unsigned(values[1])
    for i = 2, values.n do
      bits = combine(bits, unsigned(values[i]))
    end
    return signed(bits)
  end
end

local SHIFTS = {
  lshift = function(bits, count) return bits << count end,
  rshift = function(bits, count) return bits >> count end,
  arshift = function(bits, count) return signed(bits) // (1 << count) end,
  rol = function(bits, count) return bits << count | bits >> (32 - count) end,
  ror = function(bits, count) return bits >> count | bits << (32 - count) end,
}
for name, shift in pairs(SHIFTS) do
  bit[name] = function(value, count)
    return signed(shift(unsigned(value), unsigned(count) % 32))
  end
end

return bit
