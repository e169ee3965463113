-- The library cmsgpack. MessagePackCodec.cs does the work.
local cmsgpack = {}

local results_of, text_of, integer = convert.results_of, convert.text, convert.integer

function cmsgpack.pack(...)
  return results_of(pack_msgpack(...))
end

-- Returns the offset of the next value, or -1 at the end, and then the values.
function cmsgpack.unpack_limit(data, limit, offset)
  return results_of(unpack_msgpack(text_of(data), integer(limit), integer(offset, 0)))
end

function cmsgpack.unpack_one(data, offset)
  return cmsgpack.unpack_limit(data, 1, offset)
end

function cmsgpack.unpack(data)
  return select(2, results_of(unpack_msgpack(text_of(data), math.maxinteger, 0)))
end

return cmsgpack
