-- The library cjson. JsonEncoder.cs and JsonDecoder.cs do the work. Unlike in Redis, keys are sorted.
local DEFAULT_SETTINGS = {
  encode_max_depth = 1000,
  decode_max_depth = 1000,
  encode_number_precision = 14,
  encode_invalid_numbers = false,
  encode_sparse_array = false, -- true encodes a sparse array as an object
  encode_keep_buffer = true, -- without effect
}
local MAX_DEPTH = 1000 -- both use the stack of their thread

-- Python writes these words for numbers. JsonDecoder.cs knows the text for NaN.
local NUMBER_WORDS = { nan = '-0E-000', inf = '1e999', infinity = '1e999' }
local QUOTE_ESCAPES = { ['\\"'] = '\\u0022', ['\\\\'] = '\\u005c' }

local fail, type, gsub, min = convert.fail, type, string.gsub, math.min

local function with_setting(former, name, value)
  local changed = {}
  for other, kept in next, former do
    changed[other] = kept
  end
  changed[name] = value
  return changed
end

local function escape_of(character)
  return string.format('\\u%04x', string.byte(character))
end

local function number_of_word(sign, word)
  local number = NUMBER_WORDS[string.lower(word)]
  return number and (number == NUMBER_WORDS.nan and number or sign .. number)
end

-- Rewrites two things that Redis accepts, but JSON does not: words for numbers, and control characters in strings.
local function to_strict_json(text)
  text = gsub(text, '\\["\\]', QUOTE_ESCAPES) -- now each quote begins or ends a string
  return (gsub(text, '([^"]*)("?[^"]*"?)', function(unquoted, quoted)
    return gsub(unquoted, '(%-?)(%a+)', number_of_word) .. gsub(quoted, '[\1-\31]', escape_of)
  end))
end

local function decode(text, max_depth)
  local is_valid, value = pcall(decode_json, text, max_depth)
  if not is_valid then
    local strict = to_strict_json(text)
    if strict ~= text then
      is_valid, value = pcall(decode_json, strict, max_depth)
    end
  end
  if not is_valid then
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
    return encode_json(
      value, min(own.encode_max_depth, MAX_DEPTH), own.encode_invalid_numbers, own.encode_sparse_array,
      string.format, own.encode_number_precision
    )
  end

  function cjson.decode(text)
    return decode(convert.text(text), math.max(1, min(own.decode_max_depth, MAX_DEPTH)))
  end

  function cjson.new()
    return (new_library())
  end

  return cjson, function() own = DEFAULT_SETTINGS end
end

local library, reset = new_library()
return { library = library, reset = reset }
