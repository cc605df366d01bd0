"""Random scripts that call struct, bit, cjson, cmsgpack and redis.*, for test/suites/script_diff.

No reply depends on an address or on time: a key that Lua hashes by its address is the only one of its table.
"""

# note() records values exactly, and tables in the order of pairs(). try() records the results or the error of a function.
PRELUDE = """local log, a, b = {}, ARGV[1], ARGV[2]
local function show(v, depth)
  local kind = type(v)
  log[#log + 1] = kind == 'number' and ('%.17g'):format(v) or kind == 'string' and '"' .. v or kind == 'boolean' and tostring(v) or kind
  if kind ~= 'table' or depth > 20 then return end
  for key in pairs(v) do if type(key) == 'table' then return end end
  for key, item in pairs(v) do show(key, depth + 1) show(item, depth + 1) end
  log[#log + 1] = 'length ' .. #v
end
local function note(...)
  local values, count = {...}, select('#', ...)
  log[#log + 1] = count
  for i = 1, math.min(count, 40) do show(values[i], 0) end
  return values[2]
end
local function try(f, ...) return note(pcall(f, ...)) end
"""
ODD_VALUES = ["nil", "true", "false", "cjson.null", "type", "'2'", "'0x10'", "{}", "coroutine.create(function() end)"]
STRUCT_ITEMS = [*"bBhHiIlLTfdcsx <>!", "c0", "Bc0", "c3", "!2", "!4", "!16", "!64", "i0", "i3", "I5", "i6", "i7", "I9", "i12", "i32", "i004"]
STRUCT_FAULTS = [*"z7=%\xe9\0", "!0", "!3", "i33", "i-1", "c2147483647", "c2147483648", "!4294967296", "I" + "9" * 30]
JSON_WORDS = """true false null 0 -0 7 -12 1.5 1e3 2E-2 1e999 123456789012345 1234567890123456 9007199254740993123 01 -00 0x1F -0X2p1 +1 -.5 1.
inf -Infinity NaN -nan nan(1)""".split()
JSON_PIECES = [*'[]{},:"\\ \t\r\n\v\0-+.0exsnb$\xff', "tru", "nul", "\\u", "\\ud800", "\\udc00", "\\u12g4", '"x"', *JSON_WORDS]
JSON_SETTINGS = """encode_sparse_array encode_max_depth decode_max_depth encode_number_precision encode_keep_buffer encode_invalid_numbers
decode_invalid_numbers""".split()


def script(body, *argv, result="log"):
    return ("%s%s\nreturn %s" % (PRELUDE, body, result)).encode(), [arg.encode("latin-1") for arg in argv]


def several(rng, make, most, separator=", "):
    return separator.join(make(rng) for _ in range(rng.randint(0, most)))


def one_of(choices):
    return lambda rng: rng.choice(choices)


def byte(rng):
    return rng.choice([chr(rng.randrange(256)), rng.choice('\0\0\1\2\x7f\x80\xff2a -"/\\\r\n')])


def number(rng):
    power = rng.choice([5, 7, 8, 15, 16, 31, 32, 51, 53, 63, 64, rng.randint(-150, 130)])
    return rng.choice([str(rng.randint(-40, 40)), repr(rng.uniform(-5e9, 5e9)),
                       "%s2^%d + %s" % (rng.choice(["", "-"]), power, rng.choice([-1, 0, 1, 0.5])),
                       rng.choice(["0", "tonumber('-0')", "0/0", "1/0", "-1/0", "1e14", "1e14 - 1", "2.5", "1e300", "5e-324"])])


def string(rng):
    if rng.random() < 0.05:
        return "('x'):rep(%d)" % rng.choice([31, 32, 255, 256, 65535, 65536])
    return "'%s'" % several(rng, lambda rng: "\\%03d" % ord(byte(rng)), 6, "")


def scalar(rng):
    return rng.choice([number, number, string, string, one_of(ODD_VALUES)])(rng)


def mostly_number(rng):
    return number(rng) if rng.random() < 0.8 else scalar(rng)


def value(rng, depth=3, keys=("'a'", "'b/'", "''", "1", "2", "0", "-1", "1.5", "1/0", "true")):
    def inner(rng):
        return value(rng, depth - 1, keys)

    kind = rng.random()
    if depth == 0 or kind < 0.3:
        return scalar(rng)
    if kind < 0.5:
        return "{%s}" % several(rng, inner, 4)
    if kind < 0.55:
        return rng.choice(["{[{%s}] = %s}" % (inner(rng), inner(rng)), "cmsgpack", "{('x'):rep(%d):byte(1, -1)}" % rng.randint(14, 17)])
    names = range(1, 14) if kind < 0.65 else keys
    return "{%s}" % several(rng, lambda rng: "[%s] = %s" % (rng.choice(names), inner(rng)), 6)


def damaged(rng, text, piece):
    for _ in range(rng.choice([0, 0, 1, 1, 2])):
        at = rng.randint(0, len(text))
        text = text[:at] + rng.choice(["", piece(rng)]) + text[at + rng.choice([0, 0, 1, 1, len(text)]):]
    return text


def call(name, arguments):
    return "try(function() return 0, %s(%s) end)\n" % (name, arguments)


def structs(rng):
    layout = several(rng, lambda rng: rng.choice(STRUCT_FAULTS if rng.random() < 0.06 else STRUCT_ITEMS), 6, "")
    body = "try(struct.size, a) try(struct.unpack, a, b) try(struct.unpack, a, b, %s)\n" % mostly_number(rng)
    body += "try(struct.unpack, a, try(struct.pack, a, %s))\n" % (several(rng, mostly_number, 12) or "nil")
    body += call("struct." + rng.choice(["pack", "unpack", "size"]), several(rng, scalar, 3))
    return script(body, rng.choice(["", "", ">", "!", "!32b"]) + layout, several(rng, byte, 60, ""))


def bits(rng):
    names = "tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex".split()
    return script("".join(call("bit." + name, several(rng, mostly_number, 4)) for name in names))


def json_settings(rng):
    argument = one_of(["nil", "true", "false", "'on'", "'off'", "'null'", "'x'", "{}", "-1", "0", "1", "'2'", "14.5", "15", "2^31"])
    body = "local own = cjson.new()\n"
    for _ in range(6):
        body += call(rng.choice(["own.", "cjson."]) + rng.choice([*JSON_SETTINGS, "encode", "decode"]), several(rng, argument, rng.choice([1, 4])))
    return script(body + "".join("note(own.%s()) note(cjson.%s())\n" % (name, name) for name in JSON_SETTINGS))


def json_encoding(rng):
    return script("""local v = %s
try(cjson.decode, try(cjson.encode, v))
cjson.encode_sparse_array(%s, %d, %d) cjson.encode_invalid_numbers('%s') cjson.encode_number_precision(%d) cjson.encode_max_depth(%d)
try(cjson.encode, v)
cjson.encode_sparse_array(nil, 0) try(cjson.encode, {[%d] = 1})""" % (
        value(rng, rng.randint(1, 3)), rng.choice(["true", "true", "false"]), rng.randint(1, 4), rng.randint(0, 12), rng.choice(["on", "null"]),
        rng.randint(1, 14), rng.randint(1, 6), rng.randint(0, 30)))


def json_character(rng):
    unit = rng.choice([0, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xffff, rng.randrange(0x10000)])
    pair = tuple(base + rng.choice([-1, 0, 1023, 1024, *rng.sample(range(1024), 8)]) for base in (0xd800, 0xdc00))
    return rng.choice(["a", "bc", "\xe9\n", "\\" + rng.choice('"\\/bfnrt'), "\\u%04x" % unit, "\\u%04X\\u%04x" % pair])


def json_text(rng, depth=3):
    def quoted():
        return '"%s"' % several(rng, json_character, 3, "")

    kind = rng.randrange(4 if depth > 0 else 2)
    if kind < 2:
        return quoted() if kind else rng.choice(JSON_WORDS)
    if kind == 2:
        return "[%s]" % several(rng, lambda rng: json_text(rng, depth - 1), 4)
    return "{%s}" % several(rng, lambda rng: quoted() + ":" + json_text(rng, depth - 1), 4, ",")


def json_decoding(rng):
    both = "try(cjson.decode, a) try(cjson.decode, b)\n"
    return script(both + "cjson.decode_invalid_numbers(false) cjson.decode_max_depth(%d)\n" % rng.randint(1, 5) + both,
                  damaged(rng, json_text(rng), one_of(JSON_PIECES)), several(rng, one_of(JSON_PIECES), 3, ""))


def msgpack(rng):
    def piece(rng):
        return rng.choice([byte(rng), chr(rng.randrange(0xc0, 0xe1)), rng.choice("\x80\x81\x82\x90\x92\xa1"), chr(rng.randrange(0xd9, 0xe0)) + "\0\0\0\1"])

    body = """for _, data in ipairs({a, try(cmsgpack.pack, %s)}) do
  try(cmsgpack.unpack, data) try(cmsgpack.unpack, data:sub(1, -2)) try(cmsgpack.unpack_one, data) try(cmsgpack.unpack_limit, data, %d, %d)
end
for offset = -1, #a + 1 do try(cmsgpack.unpack_one, a, offset) end
""" % (several(rng, value, 2) or "nil", rng.randint(-1, 3), rng.randint(-1, 3))
    body += call("cmsgpack." + rng.choice(["pack", "unpack", "unpack_one", "unpack_limit"]), several(rng, scalar, 3))
    return script(body, several(rng, piece, 12, ""))


def redis_api(rng):
    argument = one_of([*ODD_VALUES, "-1", "-0.5", "0", "1", "2", "3.9", "4", "0/0", "a", "a", "a", "'echo'", "'get'"])
    names = "call pcall error_reply status_reply sha1hex log setresp set_repl replicate_commands acl_check_cmd breakpoint debug".split()
    body = "note(%s)\n" % rng.choice(["redis", "bit", "struct", "cjson", "cmsgpack"])
    body += "".join(call("redis." + name, several(rng, argument, 2)) for name in names)
    last = "redis.%s(%s)" % (rng.choice(names), several(rng, argument, 2))
    return script(body, several(rng, one_of("--  \r\n\0Ex"), 6, ""), result=rng.choice(["log", "log", last]))


def replies(rng):
    keys = ["1", "2", *map(repr, "err ok double big_number verbatim_string format string map map set set".split())]
    verbatim = "{verbatim_string = {format = %s, string = %s}, set = %s}" % (scalar(rng), scalar(rng), value(rng, 1))
    return script("redis.setresp(%d)" % rng.randint(2, 3), result=rng.choice(["%s", "{%%s, %s, true, false}" % verbatim]) % value(rng, 3, keys))


def nesting(rng):
    """Depths and counts around the libraries' limits, and around the 8000 slots of Lua's stack."""
    count = rng.choice([16, 16, 16, 1000, 4000, 8000]) + rng.randint(-7, 1)
    wrap = "local t = 1 for i = 1, n do t = %s end " % rng.choice(["{t}", "{1, t}", "{k = t}", "{[t] = 1}"])
    body = rng.choice([
        wrap + "try(cjson.encode, t) try(cmsgpack.pack, t)",
        "try(cjson.decode, ('['):rep(n) .. (']'):rep(n)) try(cjson.decode, ('{\"k\":'):rep(n) .. 1 .. ('}'):rep(n))",
        "try(function() return select('#', cmsgpack.unpack(a:rep(n) .. b)) end)",
        "try(function() return select('#', cmsgpack.unpack_limit(a:rep(n) .. b, 9000)) end)",
        "try(function() return cmsgpack.pack(cmsgpack.unpack(b), unpack({}, 1, n - 3)) end)",
        "try(function() return select('#', struct.unpack(('b'):rep(n) .. '%s', a:rep(n))) end)" % rng.choice(["", " ", "!3", "i33", "z", "b"]),
    ])
    setup = rng.choice(["", "cjson.encode_max_depth(9000) cjson.decode_max_depth(9000)"])
    return script("local n = %d %s\n%s" % (count, setup, body), rng.choice(["\1", "\x91", "\x92\1", "\x81\1", "\x82\1\1\2"]),
                  rng.choice(["", "\1", "\x90", "\x93\1\2\3", "\x82\1\2\3\x91\4"]))


GENERATORS = {generate.__name__: generate for generate in (
    structs, bits, json_settings, json_encoding, json_decoding, msgpack, redis_api, replies, nesting)}
