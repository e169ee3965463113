-- The library struct. Its formats resemble those of string.pack, but its integers overflow silently.
local struct = {}

local MAX_INTEGER_BYTES = 16
local MAX_ALIGNMENT = 8
local DEFAULT_BYTES = {
  b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0,
}
local IS_SIGNED = { b = true, h = true, i = true, l = true }
local BYTE_ORDERS = { ['<'] = '<', ['>'] = '>', ['='] = '<' }

local fail = convert.fail

-- Returns the fields of a format. A number has a format for string.pack, and an alignment.
local function fields_of(format)
  local fields, order, max_alignment = {}, '<', 1
  for letter, digits in string.gmatch(convert.text(format), '(%S)(%d*)') do
    local count = digits ~= '' and convert.integer(digits)
    if BYTE_ORDERS[letter] then
      order = BYTE_ORDERS[letter]
    elseif letter == '!' then
      max_alignment = math.max(1, count or MAX_ALIGNMENT)
    else
      local bytes = DEFAULT_BYTES[letter] or fail("invalid format option '%s'", letter)
      local field = { letter = letter, bytes = count or bytes, alignment = 1 }
      if letter == 'f' or letter == 'd' then
        field.form = order .. letter
      elseif letter ~= 'x' and letter ~= 'c' and letter ~= 's' then
        if field.bytes < 1 or field.bytes > MAX_INTEGER_BYTES then
          fail('integral size %d is not between 1 and %d', field.bytes, MAX_INTEGER_BYTES)
        end
        field.is_integer = true
        field.form = order .. (IS_SIGNED[letter] and 'i' or 'I') .. field.bytes
      end
      if field.form then
        field.alignment = math.min(field.bytes, max_alignment)
      end
      fields[#fields + 1] = field
    end
  end
  return fields
end

local function pack_field(field, value)
  if field.is_integer then
    local unused_bits = math.max(0, 64 - 8 * field.bytes)
    local integer = convert.integer(value) << unused_bits
    if IS_SIGNED[field.letter] then
      return string.pack(field.form, integer // (1 << unused_bits))
    end
    return string.pack(field.form, integer >> unused_bits)
  elseif field.form then
    return string.pack(field.form, convert.number(value))
  end

  local text = convert.text(value)
  if field.letter == 's' then
    return text .. '\0'
  elseif #text < field.bytes then
    fail('string too short')
  end
  return field.bytes == 0 and text or string.sub(text, 1, field.bytes)
end

function struct.pack(format, ...)
  local values, used, parts, length = { ... }, 0, {}, 0
  for i, field in ipairs(fields_of(format)) do
    if field.letter == 'x' then
      parts[i] = '\0'
    else
      used = used + 1
      parts[i] = string.rep('\0', -length % field.alignment) .. pack_field(field, values[used])
    end
    length = length + #parts[i]
  end
  return table.concat(parts)
end

-- Returns the values, and then the position after them.
function struct.unpack(format, data, position)
  data = convert.text(data)
  local values, at = {}, convert.integer(position, 1)
  if at < 1 then
    fail('offset must be 1 or greater')
  end

  for _, field in ipairs(fields_of(format)) do
    at = at + (1 - at) % field.alignment
    local bytes = field.bytes
    if field.letter == 'c' and bytes == 0 then
      bytes = convert.integer(table.remove(values) or fail("format 'c0' needs a previous size"))
    elseif field.letter == 's' then
      bytes = (string.find(data, '\0', at, true) or fail('unfinished string in data')) - at + 1
    end
    if bytes < 0 or bytes > #data - at + 1 then
      fail('data string too short')
    end

    if field.form then
      local number = string.unpack(field.form, data, at)
      if field.is_integer and not IS_SIGNED[field.letter] and number < 0 then
        number = number + 2.0 ^ 64
      end
      values[#values + 1] = math.tointeger(number) or number
    elseif field.letter ~= 'x' then
      values[#values + 1] = string.sub(data, at, at + bytes - (field.letter == 's' and 2 or 1))
    end
    at = at + bytes
  end
  values[#values + 1] = at
  return table.unpack(values)
end

function struct.size(format)
  local length = 0
  for _, field in ipairs(fields_of(format)) do
    if field.bytes == 0 then
      fail("option '%s' has no fixed size", field.letter)
    end
    length = length + -length % field.alignment + field.bytes
  end
  return length
end

return struct
