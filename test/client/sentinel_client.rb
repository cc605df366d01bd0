# redis-rb for test/suites/sentinel_clients, which describes the arguments, input and output.
require 'redis'

_, password, sentinel_password, *ports = ARGV.map { |word| word.empty? ? nil : word }
sentinels = ports.map { |port| { host: '127.0.0.1', port: port.to_i, password: sentinel_password } }
db = Redis.new(url: 'redis://mymaster', sentinels:, password:)
$stdout.sync = true
$stdin.each_line do |line|
  a, b, value = line.split
  db.set(a, value)
  puts db.mget(a, b).join(' ')
rescue Redis::BaseError => e
  puts "error #{e.message.inspect}"
end
