-- The operators of Lua 5.1, as the metamethods of strings. They serve arithmetic on strings, and the two marks that
-- OperatorMarks.cs puts into each script.
local operators = {}

local OPERAND = '\0operand' -- OPERAND ^ b sets a number aside, for the operator that runs next
local TEXT = '\0text' -- a + TEXT prepares an operand of ..

local normalize_number, to_number = convert.normalize_number, convert.to_number
local type, number_type, to_integer = type, math.type, math.tointeger

local operand

-- All use floats, so that they cannot wrap around.
local FLOAT_OPERATORS = {
  __add = function(a, b) return a + b end,
  __sub = function(a, b) return a - b end,
  __mul = function(a, b) return a * b end,
  __div = function(a, b) return a / b end,
  __mod = function(a, b) return a - a / b // 1 * b end,
  __pow = function(a, b) return a ^ b end,
  __unm = function(a) return -a end,
}

-- The metamethods call these as their last step, so that the level 2 is the script.
local converting = {}
for name, operate in pairs(FLOAT_OPERATORS) do
  converting[name] = function(left, right)
    local a, b = to_number(left), to_number(right)
    if not a or not b then
      error('attempt to perform arithmetic on a ' .. type(a and right or left) .. ' value', 2)
    end
    return normalize_number(operate(a * 1.0, b * 1.0))
  end
end

local metatable = { __sub = converting.__sub, __div = converting.__div, __metatable = false }
operators.string_metatable = metatable

function metatable.__pow(left, right)
  if left ~= OPERAND then
    return converting.__pow(left, right)
  elseif not number_type(right) then
    return right
  end
  operand = right
  return OPERAND
end

-- The result of two integers is an integer if a float holds it exactly, so that cjson writes all its digits.
function metatable.__mul(left, right)
  local kind = number_type(left)
  if right ~= OPERAND or not kind then
    return converting.__mul(left, right == OPERAND and operand or right)
  elseif kind == 'float' or number_type(operand) == 'float' then
    return left * operand
  end
  return normalize_number(left * 1.0 * operand)
end

function metatable.__mod(left, right)
  local kind = number_type(left)
  if right ~= OPERAND or not kind then
    return converting.__mod(left, right == OPERAND and operand or right)
  elseif kind == 'float' or number_type(operand) == 'float' or operand == 0 then
    return FLOAT_OPERATORS.__mod(left, operand)
  end
  return left % operand
end

-- Only a float can be -0.
function metatable.__unm(value)
  if value ~= OPERAND then
    return converting.__unm(value, value)
  end
  return operand == 0 and -(operand * 1.0) or -operand
end

-- Lua 5.4 appends ".0" to a float that looks like an integer. A number stays one if it can, for a script's __concat.
function metatable.__add(left, right)
  if right ~= TEXT then
    return converting.__add(left, right)
  elseif number_type(left) ~= 'float' then
    return left
  end
  local whole = left ~= 0 and to_integer(left)
  return whole or string.match(string.format('%.14g', left), '^%-?%d+$') or left
end

-- Returns a script's metamethod as a function that hides the marks from it.
function operators.without_marks(name, method)
  if name ~= '__add' and name ~= '__mul' and name ~= '__mod' then
    return function(...) return method(...) end
  end
  return function(left, right)
    if right == TEXT then
      return left
    end
    return method(left, right == OPERAND and operand or right)
  end
end

function operators.reset()
  operand = nil
end

return operators
