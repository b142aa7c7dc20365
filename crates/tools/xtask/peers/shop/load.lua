-- The requests of wrk. Its arguments are a verb or `mix`, and the number of items.
local verb, items

local function any(below) return math.random(0, below - 1) end
local function customer() return any(10000) end

local function basket()
  local chosen = {}
  for i = 1, 10 do chosen[i] = any(items) end
  return ('{"customer":%d,"items":[%s]}'):format(customer(), table.concat(chosen, ","))
end

local bodies = {
  browse = function() return ('{"page":%d}'):format(any(math.ceil(items / 10))) end,
  deposit = function() return ('{"customer":%d,"cents":5}'):format(customer()) end,
  order = basket,
  quick_order = basket,
}

function init(arguments)
  verb, items = arguments[1], tonumber(arguments[2])
  -- With one seed, every round would touch the same few rows of a large table.
  math.randomseed(os.time())
end

function request()
  local chosen = verb ~= "mix" and verb or ({ "deposit", "order" })[math.random(10)] or "browse"
  return wrk.format("POST", "/v1/commands/" .. chosen, { ["Content-Type"] = "application/json" }, bodies[chosen]())
end

-- The last line of the output has the successful calls a second.
function done(summary)
  print((summary.requests - summary.errors.status) / summary.duration * 1e6)
end
