-- The library cjson. LuaJson.cs decodes. Unlike in Redis, keys are sorted.
local DEFAULT_SETTINGS = {
  encode_max_depth = 1000,
  decode_max_depth = 1000,
  encode_number_precision = 14,
  encode_invalid_numbers = false,
  encode_sparse_array = false, -- true encodes a sparse array as an object
  encode_keep_buffer = true, -- without effect
}
local MAX_SAFE_SPARSE_LENGTH = 10
local MAX_SPARSE_RATIO = 2

local ESCAPED_BYTES = '[\0-\31"\\/\127]'
local ESCAPES = { ['"'] = '\\"', ['\\'] = '\\\\', ['/'] = '\\/', ['\127'] = '\\u007f' }
for code = 0, 31 do
  ESCAPES[string.char(code)] = string.format('\\u%04x', code)
end
for character, letter in pairs({ ['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't' }) do
  ESCAPES[character] = '\\' .. letter
end

-- Python writes these words for numbers. LuaJson.cs knows the text for NaN.
local NUMBER_WORDS = { nan = '-0E-000', inf = '1e999', infinity = '1e999' }
local QUOTE_ESCAPES = { ['\\"'] = '\\u0022', ['\\\\'] = '\\u005c' }

local fail, type, gsub, number_type = convert.fail, type, string.gsub, math.type

local settings -- of the library that is encoding

local function with_setting(former, name, value)
  local changed = {}
  for other, kept in next, former do
    changed[other] = kept
  end
  changed[name] = value
  return changed
end

local function number_text(number)
  if number_type(number) == 'integer' then
    return tostring(number)
  end
  local is_finite = number > -math.huge and number < math.huge
  if not is_finite and not settings.encode_invalid_numbers then
    fail('Cannot serialise number: must not be NaN or Inf')
  end
  return string.format('%.' .. settings.encode_number_precision .. 'g', number)
end

-- Returns the length of a table as an array; nil if it is an object. An empty table is an object.
local function array_length(values)
  local highest, count = convert.measure_list(values)
  if not highest or highest == 0 then
    return nil
  elseif highest <= MAX_SAFE_SPARSE_LENGTH or highest <= count * MAX_SPARSE_RATIO then
    return highest
  elseif not settings.encode_sparse_array then
    fail('Cannot serialise table: excessively sparse array')
  end
end

local function key_text(key)
  if type(key) == 'string' then
    return (gsub(key, ESCAPED_BYTES, ESCAPES))
  elseif type(key) ~= 'number' then
    fail('Cannot serialise %s: table key must be a number or string', type(key))
  end
  return number_text(key)
end

local function encode(value, depth)
  local kind = type(value)
  if kind == 'string' then
    return '"' .. gsub(value, ESCAPED_BYTES, ESCAPES) .. '"'
  elseif kind == 'number' then
    return number_text(value)
  elseif kind == 'boolean' then
    return value and 'true' or 'false'
  elseif value == nil or value == json_null then
    return 'null'
  elseif kind ~= 'table' then
    fail('Cannot serialise %s: type not supported', kind)
  elseif depth > settings.encode_max_depth then
    fail('Cannot serialise, excessive nesting (%d)', depth)
  end

  local parts = {}
  local length = array_length(value)
  if length then
    for i = 1, length do
      parts[i] = encode(value[i], depth + 1)
    end
    return '[' .. table.concat(parts, ',') .. ']'
  end

  local keys = convert.sorted_keys(value)
  for i = 1, #keys do
    parts[i] = '"' .. key_text(keys[i]) .. '":' .. encode(value[keys[i]], depth + 1)
  end
  return '{' .. table.concat(parts, ',') .. '}'
end

local function number_of_word(word)
  return NUMBER_WORDS[string.lower(word)]
end

-- Rewrites two things that Redis accepts, but JSON does not: words for numbers, and control characters in strings.
local function to_strict_json(text)
  text = gsub(text, '\\["\\]', QUOTE_ESCAPES) -- now each quote begins or ends a string
  return (gsub(text, '([^"]*)("?[^"]*"?)', function(unquoted, quoted)
    return gsub(unquoted, '%a+', number_of_word) .. gsub(quoted, '[\1-\31]', ESCAPES)
  end))
end

local function decode(text, max_depth)
  local value, has_failed = decode_json(text, max_depth)
  if has_failed then
    local strict = to_strict_json(text)
    if strict ~= text then
      value, has_failed = decode_json(strict, max_depth)
    end
  end
  if has_failed then
    fail('Expected valid JSON: %s', value)
  end
  return value
end

-- Returns a library with settings of its own, and a function that resets them.
local function new_library()
  local cjson, own = { null = json_null }, DEFAULT_SETTINGS

  for name, default in pairs(DEFAULT_SETTINGS) do
    cjson[name] = function(value)
      if value ~= nil and type(default) == 'number' then
        own = with_setting(own, name, convert.integer(value))
      elseif value ~= nil then
        own = with_setting(own, name, value and value ~= 'off')
      end
      return own[name]
    end
  end

  function cjson.encode(value)
    settings = own
    return encode(value, 1)
  end

  function cjson.decode(text)
    return decode(convert.text(text), math.max(1, math.min(own.decode_max_depth, DEFAULT_SETTINGS.decode_max_depth)))
  end

  function cjson.new()
    return (new_library())
  end

  return cjson, function() own = DEFAULT_SETTINGS end
end

local library, reset = new_library()
return { library = library, reset = reset }
