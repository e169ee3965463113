-- The library cmsgpack. MessagePackCodec.cs does the work.
local cmsgpack = {}

local text_of, integer = convert.text, convert.integer

function cmsgpack.pack(...)
  return pack_msgpack(...)
end

-- Returns the offset of the next value, or -1 at the end, and then the values.
function cmsgpack.unpack_limit(data, limit, offset)
  return unpack_msgpack(text_of(data), integer(limit), integer(offset, 0))
end

function cmsgpack.unpack_one(data, offset)
  return cmsgpack.unpack_limit(data, 1, offset)
end

function cmsgpack.unpack(data)
  return select(2, unpack_msgpack(text_of(data), math.maxinteger, 0))
end

return cmsgpack
