"""Random scripts that call Lua's standard libraries, for test/suites/script_diff.

No reply depends on an address or on time. Texts are short where patterns may backtrack, so each script ends at once.
"""

# note() records values with their types. try() records the results or the error of a function.
PRELUDE = """local log, s, p, r = {}, ARGV[1], ARGV[2], ARGV[3]
local function note(...)
  local values, count = {...}, select('#', ...)
  log[#log + 1] = count
  for i = 1, count > 40 and 3 or count do
    local v, kind = values[i], type(values[i])
    log[#log + 1] = (kind == 'string' or kind == 'number' or kind == 'boolean') and kind .. ' ' .. tostring(v) or kind
  end
end
local function try(f, ...) note(pcall(f, ...)) end
"""
VALUES = ["nil", "true", "false", "0", "1", "2", "3", "-1", "-4", "2.5", "40", "2^32 + 2", "0/0", "''", "'2'", "'a'", "'a.c'", "'count'",
          "'step'", "'return 1'", "'\\27Lua'", "{}", "{3, 1, 2}", "{'a', {}, 'c'}", "{[2.5] = 1}", "{err = 'E'}", "type",
          "function() end", "function() error('x') end", "coroutine.create(function(...) return ... end)",
          "setmetatable({1}, {})", "setmetatable({}, {__metatable = false})", "setmetatable({}, {__metatable = 'm'})", "getmetatable('')"]
TABLES = [value for value in VALUES if value[0] == "{" or "metatable" in value]
TABLE_FUNCTIONS = "next pairs rawget rawset getmetatable setmetatable unpack table.insert table.remove table.concat table.maxn table.sort".split()
OTHER_FUNCTIONS = """string.find string.match string.gmatch string.gfind string.gsub string.rep coroutine.resume coroutine.wrap
error pcall xpcall load loadstring math.random math.randomseed""".split()
SINGLES = [*"aaabb..1 ]^$\xe9", "%a", "%d", "%W", "%s", "%z", "%Z", "%.", "%%", "%g", "%B", "[ab]", "[^a]", "[%d-]", "[]a]"]
ODD_ITEMS = [*"()%[*+-?\0", "()", "()", "%0", "%1", "%1", "%2", "%b", "%b(", "%b()", "%baa", "%bab", "%f", "%f[", "%f[a]", "%f[%z]", "%f[^%w]"]


def script(body, *argv):
    return (PRELUDE + body + "\nreturn log").encode(), [arg.encode("latin-1") for arg in argv]


def some(rng, pieces, most):
    return "".join(rng.choices(pieces, k=rng.randint(0, most)))


def pattern(rng, most=4):
    items = []
    for _ in range(rng.randint(0, most)):
        kind = rng.random()
        if kind < 0.2:
            items.append(rng.choice(ODD_ITEMS))
        elif kind < 0.4:
            items.append("(%s)" % pattern(rng, most // 2))
        else:
            items.append(rng.choice(SINGLES) + rng.choice(["", "", *"*+-?"]))
    return "".join(items)


def patterns(rng):
    body = """local n = tonumber(ARGV[4])
try(string.find, s, p) try(string.find, s, p, n) try(string.find, s, p, n, true) try(string.match, s, p, n)
try(string.gsub, s, p, r) try(string.gsub, s, p, 7, n) try(string.gsub, s, p, {a = 1, b = false, aa = {}, 'first'})
try(string.gsub, s, p, function(...) note(...) return select(2, pcall(string.gsub, ..., r, '<%0>')) end)
local step = s:gmatch(p)
for i = 1, 6 do try(step) end
note(s:match(p))"""
    if rng.random() < 0.9:
        body = body.rpartition("\n")[0]  # an error in the last line is the whole reply
    padding = "x?" * rng.choice([0, 0, 0, rng.randint(248, 260)])  # the rest of a long pattern is compiled while it runs
    return script(body, some(rng, "aaaaabbb1 ().^\0\xe9", 12), rng.choice(["", "", "^"]) + padding + pattern(rng) + rng.choice(["", "", "$"]),
                  some(rng, ["x", "%", "%0", "%1", "%2", "%%", "%a", "\0"], 3), str(rng.randint(-14, 14)))


def sets(rng):
    escape = "%" + rng.choice([chr(rng.randrange(256)), *"acdlpsuwxzACDLPSUWXZ"])
    members = some(rng, [*"---%%]]^[!09az\x80\xff", escape], 7)
    return script("try(string.gsub, s, p, '') try(string.gsub, s, '%f' .. p, '|') try(string.gsub, s, r, '')",
                  "".join(map(chr, range(256))), "[%s]" % members, escape)


def long_patterns(rng):
    """Around the limits of captures and of nesting. Nothing here fails after a choice, which would take exponential time."""
    captures = rng.choice(["()", "(a)", "(", "(a?)"]) * rng.choice([0, 0, 1, 2, 31, 32, 33])
    item, text = rng.choice([("a?", "a"), ("x?", ""), ("x*", ""), ("x-", ""), ("a+b", "aab"), ("a-b", "ab"), ("[ab]", "b"), ("%bab", "ab")])
    count = rng.choice([rng.randint(0, 140), rng.randint(930, 1002), rng.randint(994, 1002), 2100])
    return script("try(string.find, s, p) try(string.gsub, s, p, '-')", "a" * captures.count("a") + text * count,
                  "^" + captures + item * count + rng.choice(["", "", "()", "x?", "x*", "[", ")", "$"]))


def arguments(rng):
    lines = ["math.randomseed(%d)" % rng.randrange(100)]
    for _ in range(6):
        name, values = rng.choice(TABLE_FUNCTIONS + OTHER_FUNCTIONS), rng.choices(VALUES, k=rng.randint(0, 4))
        if values and name in TABLE_FUNCTIONS and rng.random() < 0.8:
            values[0] = rng.choice(TABLES)
        call = rng.choice(["try(function() note(%s(%s)) end)", "try(function() local alias = %s note(alias(%s)) end)",
                           "try(function() note(({method = %s}):method(%s)) end)"])
        lines.append(call % (name, ", ".join(values)) if rng.random() < 0.8 else "try(%s)" % ", ".join([name, *values]))
    return script("\n".join(lines))


def tables(rng):
    lines = ["local t = {%s}" % some(rng, ["1, ", "2.5, ", "'a', ", "'', ", "'b', ", "nil, "], 8)]
    for _ in range(8):
        i, j = rng.randint(-3, 10), rng.randint(-3, 10)
        call = rng.choice([f"table.insert, t, {i}", f"table.insert, t, {i}, {j}", "table.remove, t", f"table.remove, t, {i}", "table.maxn, t",
                           "table.concat, t, ', '", f"table.concat, t, 0, {i}, {j}", f"table.concat, t, nil, {i}", f"rawset, t, {i}, nil",
                           "unpack, t", f"unpack, t, {i}", f"unpack, t, {i}, 8000 - {j}", f"unpack, t, {i}, 2^31 - 1",
                           "unpack, t, -2^31, 2^31 - 1", "unpack, t, 2^31 - 2, 2^31 - 1", f"next, t, {i}"])
        lines.append(f"try({call}) note(#t, unpack(t, -3, 14))")
    if rng.random() < 0.02:
        lines.append("try(table.insert, t, -20000, 'far') note(#t, t[-20000], unpack(t, -3, 14))")
        lines.append("for i = 1, 11000 do t[i] = i end note(table.remove(t, 3), #t, t[2], t[3], t[#t])")
    return script("\n".join(lines))


def sorting(rng):
    """Records the order of comparisons and of ties, also with order functions that are invalid."""
    element = rng.choice(["v", "tostring(v)", "v == 0 and 'x' or v", "setmetatable({v, i}, meta)", "v ~= 0 and v or nil",
                          "v == 0 and 0/0 or v", "setmetatable({v, i}, v > 0 and meta or {})"])
    order = rng.choice(["nil", "nil", "nil", "rawequal", "math.max", "function(a, b) return a > b end", "function(a, b) return a <= b end",
                        "function(a, b) note(a, b) return math.random(3) == 1 end"])
    body = f"""math.randomseed(s)
local t, count = {{}}, tonumber(p)
local meta = {{__lt = function(a, b) if r == 'raise' then error('no order', count % 6) end return a[1] < b[1] end}}
for i = 1, count do local v = math.random(0, 9) t[i] = {element} end;
{rng.choice(["try", "try", "try", "(function(f) f() end)"])}(function() table.sort(t, {order}) end)
for i = 0, count + 1 do log[#log + 1] = tostring(type(t[i]) == 'table' and t[i][2] or t[i]) end"""
    if "note" in order or rng.random() < 0.98:
        count = rng.randint(0, 30)
    else:
        count = rng.randint(500, 3000)
    return script(body, str(rng.randrange(1 << 30)), str(count), rng.choice(["", "", "raise"]))


def coroutines(rng):
    many = 7990 if rng.random() < 0.2 else 0  # a C function's stack holds 8000 values

    def action():
        other, values = rng.randint(1, 2), rng.choice(["nil", "1, 'a'", "unpack({})", "1, 2, 3, unpack({}, 1, %d)" % (many + rng.randint(0, 8))])
        return rng.choice([f"try(coroutine.resume, co[{other}], {values})", f"note(coroutine.resume(co[{other}]))",
                           f"note(wrapped[{other}]({values}))", f"try(wrapped[{other}])", f"note(coroutine.status(co[{other}]))",
                           f"note(coroutine.yield({values}))", f"note(coroutine.yield({values}))", f"do return {values} end",
                           "error(%s, %d)" % (rng.choice(["'text'", "5", "{}", "nil"]), rng.randint(0, 2))])

    def function(actions):
        return "function(...) note(...) %s end" % " ".join(action() for _ in range(actions))

    lines = ["local co, wrapped = {}, {}"]
    for i in 1, 2:
        lines += [f"co[{i}] = coroutine.create({function(3)})", f"wrapped[{i}] = coroutine.wrap({function(3)})"]
    lines += ["try(%s)" % function(1) for _ in range(10)]
    if rng.random() < 0.05:
        again = rng.choice(["coroutine.wrap(deeper)()", "assert(coroutine.resume(coroutine.create(deeper)))", "string.gsub('a', '.', deeper)",
                            "table.sort({1, 2}, deeper)", "table.sort({3, 1, 2}) assert(pcall(deeper))"])
        lines.append("local depth = 0 local function deeper() depth = depth + 1 %s end try(deeper) note(depth)" % again)
    return script("\n".join(lines))


GENERATORS = {"patterns": patterns, "sets in patterns": sets, "long patterns": long_patterns, "arguments of standard functions": arguments,
              "tables": tables, "sorting": sorting, "coroutines": coroutines}
