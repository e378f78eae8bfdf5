# A Rack application. See echo in gateway_same_test.go for the answers.
require "digest"

limit = ENV["LIMIT"]&.to_i
requests = 0

run(lambda do |env|
  headers = env.filter_map { |name, value| "#{name[5..].downcase.tr("_", "-")}: #{value}".b if name.start_with?("HTTP_") }
  lines = ["#{env["REQUEST_METHOD"]} #{env["REQUEST_URI"]}".b, *headers.sort, Digest::SHA256.hexdigest(env["rack.input"].read)]
  status = limit && (requests += 1) > limit ? 429 : env.fetch("HTTP_X_STATUS", 200).to_i
  [status, { "location" => "/next", "set-cookie" => "a=1" }, [lines.join("\n")]]
end)
