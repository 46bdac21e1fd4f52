-- For wrk: gets schemas by random ids. The argument is the highest id.
local requests = {}

function init(arguments)
  for id = 1, tonumber(arguments[1]) do
    requests[id] = wrk.format("GET", "/schemas/ids/" .. id)
  end
end

function request()
  return requests[math.random(#requests)]
end
