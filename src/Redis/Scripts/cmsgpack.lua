-- The library cmsgpack. The format is at https://github.com/msgpack/msgpack/blob/master/spec.md.
local cmsgpack = {}

local MAX_PACKED_DEPTH = 16 -- deeper tables become nil, as in Redis
local NIL, FALSE, TRUE, FLOAT32, FLOAT64 = 0xc0, 0xc2, 0xc3, 0xca, 0xcb
local UNSIGNED, SIGNED = 0xcc, 0xd0 -- the first of four tags: for 1, 2, 4 and 8 bytes
local FIRST_NEGATIVE = 0xe0

-- A short length is part of the tag. A longer one follows its tag in 1, 2 or 4 bytes.
local STRING = { short_tag = 0xa0, max_short = 31, [1] = 0xd9, [2] = 0xda, [4] = 0xdb }
local ARRAY = { short_tag = 0x90, max_short = 15, [2] = 0xdc, [4] = 0xdd }
local MAP = { short_tag = 0x80, max_short = 15, [2] = 0xde, [4] = 0xdf }

local fail, type, pack, unpack, char = convert.fail, type, string.pack, string.unpack, string.char

-- Packing -------------------------------------------------------------------------------------------------------------

local function header(family, length)
  if length <= family.max_short then
    return char(family.short_tag + length)
  elseif length <= 0xff and family[1] then
    return char(family[1], length)
  elseif length <= 0xffff then
    return pack('>BI2', family[2], length)
  end
  return pack('>BI4', family[4], length)
end

local function pack_number(number)
  local integer = math.tointeger(number)
  if not integer then
    local fits_float32 = unpack('f', pack('f', number)) == number
    return fits_float32 and pack('>Bf', FLOAT32, number) or pack('>Bd', FLOAT64, number)
  elseif integer >= FIRST_NEGATIVE - 0x100 and integer <= 0x7f then
    return pack('b', integer)
  end

  for log2_bytes = 0, 3 do
    local bytes = 1 << log2_bytes
    if integer >= 0 and integer >> (8 * bytes) == 0 then
      return pack('>BI' .. bytes, UNSIGNED + log2_bytes, integer)
    elseif integer < 0 and ~integer >> (8 * bytes - 1) == 0 then
      return pack('>Bi' .. bytes, SIGNED + log2_bytes, integer)
    end
  end
end

local function pack_value(value, depth)
  local kind = type(value)
  if kind == 'string' then
    return header(STRING, #value) .. value
  elseif kind == 'number' then
    return pack_number(value)
  elseif kind == 'boolean' then
    return char(value and TRUE or FALSE)
  elseif kind ~= 'table' or depth == MAX_PACKED_DEPTH then
    return char(NIL)
  end

  local parts = {}
  local highest, count = convert.measure_list(value)
  if highest and highest == count then
    for i = 1, count do
      parts[i] = pack_value(value[i], depth + 1)
    end
    return header(ARRAY, count) .. table.concat(parts)
  end

  for i, key in ipairs(convert.sorted_keys(value)) do
    parts[i] = pack_value(key, depth + 1) .. pack_value(value[key], depth + 1)
  end
  return header(MAP, #parts) .. table.concat(parts)
end

function cmsgpack.pack(...)
  local values = table.pack(...)
  if values.n == 0 then
    fail('MessagePack pack needs input.')
  end
  for i = 1, values.n do
    values[i] = pack_value(values[i], 0)
  end
  return table.concat(values)
end

-- Unpacking -----------------------------------------------------------------------------------------------------------

-- By tag: a function that gets the data and the position after the tag. It returns the value and the position after it.
local readers = {}

local function check_length(data, after)
  if after > #data + 1 then
    fail('Missing bytes in input.')
  end
end

local function read(data, at)
  local tag = string.byte(data, at) or fail('Missing bytes in input.')
  local reader = readers[tag] or fail('Bad data format in input.')
  return reader(data, at + 1)
end

local function read_string(data, at, length)
  check_length(data, at + length)
  return string.sub(data, at, at + length - 1), at + length
end

local function read_array(data, at, length)
  local values = {}
  for i = 1, length do
    values[i], at = read(data, at)
  end
  return values, at
end

local function read_map(data, at, length)
  local values = {}
  for _ = 1, length do
    local key, value_at = read(data, at)
    values[key], at = read(data, value_at)
  end
  return values, at
end

local function number_reader(form)
  local bytes = string.packsize(form)
  return function(data, at)
    check_length(data, at + bytes)
    local number = unpack(form, data, at)
    if form == '>I8' and number < 0 then
      number = number + 2.0 ^ 64
    end
    return math.tointeger(number) or number, at + bytes
  end
end

local function add_constant(tag, value)
  readers[tag] = function(_, at)
    return value, at
  end
end

add_constant(NIL, nil)
add_constant(FALSE, false)
add_constant(TRUE, true)
for integer = FIRST_NEGATIVE - 0x100, 0x7f do
  add_constant(integer & 0xff, integer)
end

readers[FLOAT32] = number_reader('>f')
readers[FLOAT64] = number_reader('>d')
for log2_bytes = 0, 3 do
  readers[UNSIGNED + log2_bytes] = number_reader('>I' .. (1 << log2_bytes))
  readers[SIGNED + log2_bytes] = number_reader('>i' .. (1 << log2_bytes))
end

for family, read_content in pairs({ [STRING] = read_string, [ARRAY] = read_array, [MAP] = read_map }) do
  for length = 0, family.max_short do
    readers[family.short_tag + length] = function(data, at)
      return read_content(data, at, length)
    end
  end
  for bytes = 1, 4 do
    if family[bytes] then
      local read_length = number_reader('>I' .. bytes)
      readers[family[bytes]] = function(data, at)
        local length, content_at = read_length(data, at)
        return read_content(data, content_at, length)
      end
    end
  end
end

-- Returns the offset of the next value, or -1 at the end, and then the values.
function cmsgpack.unpack_limit(data, limit, offset)
  data, limit, offset = convert.text(data), convert.integer(limit), convert.integer(offset, 0)
  if offset < 0 or offset > #data or limit < 0 then
    fail('Invalid request to unpack with offset of %d and limit of %d.', offset, limit)
  end

  local values, count, at = {}, 0, offset + 1
  while at <= #data and count < limit do
    count = count + 1
    values[count], at = read(data, at)
  end
  return at > #data and -1 or at - 1, standard.unpack(values, 1, count)
end

function cmsgpack.unpack_one(data, offset)
  return cmsgpack.unpack_limit(data, 1, offset)
end

function cmsgpack.unpack(data)
  return select(2, cmsgpack.unpack_limit(data, math.maxinteger))
end

return cmsgpack
