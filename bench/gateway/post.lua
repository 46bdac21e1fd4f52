-- For wrk: posts one file again and again. The arguments are its content type and its path.
function init(arguments)
  wrk.method = "POST"
  wrk.headers["Content-Type"] = arguments[1]
  wrk.body = assert(io.open(arguments[2])):read("*a")
end
