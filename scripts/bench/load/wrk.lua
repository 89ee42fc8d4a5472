-- The load of HTTP, as a script for wrk. It prints its result as one line of JSON.
-- Arguments: WORKLOAD KEYS VALUE_FILE HOST:PORT...

local threads = 0

function setup(thread)
  threads = threads + 1
  thread:set("number", threads)
end

local keys, before, after

function init(args)
  local workload = args[1]
  local value = assert(io.open(args[3])):read("*a")
  keys = tonumber(args[2])
  math.randomseed(os.time() * 1000 + number)
  -- A thread has one address.
  local host, port = args[3 + number]:match("^(.*):(%d+)$")
  wrk.thread.addr = wrk.lookup(host, port)[1]

  -- The placeholder is as long as a key, so Content-Length is right.
  local placeholder = string.rep("~", 12)
  local template
  if workload == "put" then
    template = wrk.format("POST", "/set", nil, '{"key":"' .. placeholder .. '","value":"' .. value .. '"}')
  else
    local consistency = workload == "get" and "" or "&consistency=" .. workload
    template = wrk.format("GET", "/get?key=" .. placeholder .. consistency)
  end
  local first, last = template:find(placeholder, 1, true)
  before, after = template:sub(1, first - 1), template:sub(last + 1)
end

function request()
  return before .. string.format("key-%08d", math.random(0, keys - 1)) .. after
end

-- `status` counts responses other than 2xx and 3xx; these requests are never redirected.
function done(summary, latency)
  local errors = summary.errors
  io.write(string.format(
    '\n{"requests":%d,"seconds":%f,"p50Ms":%f,"p99Ms":%f,"errors":%d,"bytes":%d}\n',
    summary.requests,
    summary.duration / 1e6,
    latency:percentile(50) / 1e3,
    latency:percentile(99) / 1e3,
    errors.connect + errors.read + errors.write + errors.status + errors.timeout,
    summary.bytes
  ))
end
