"""The differential script made by a program: every command with 0 to 6 words of no meaning.

It finds wrong arities and, because the words are sometimes valid, which of several errors comes first.
"""

from script import parse_script

COMMANDS = """GET SET SETNX SETEX PSETEX GETSET GETDEL GETEX MGET MSET MSETNX APPEND STRLEN GETRANGE SUBSTR SETRANGE
INCR DECR INCRBY DECRBY INCRBYFLOAT LCS SETBIT GETBIT BITCOUNT BITPOS BITOP BITFIELD BITFIELD_RO DEL UNLINK EXISTS TYPE
TOUCH EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST RANDOMKEY RENAME RENAMENX COPY MOVE SCAN DBSIZE FLUSHDB FLUSHALL DUMP
RESTORE OBJECT MULTI EXEC DISCARD WATCH UNWATCH SELECT SWAPDB PING ECHO RESET HELLO AUTH CLIENT CONFIG TIME SLOWLOG
LATENCY MEMORY WAIT FUNCTION SCRIPT KEYS EVAL EVALSHA EVAL_RO EVALSHA_RO""".split()
COMMANDS += """CLIENT|ID CLIENT|GETNAME CLIENT|SETNAME CLIENT|LIST CLIENT|INFO CLIENT|KILL CLIENT|PAUSE
CLIENT|UNPAUSE CLIENT|NO-EVICT CLIENT|UNBLOCK CLIENT|TRACKINGINFO CONFIG|GET CONFIG|RESETSTAT CONFIG|SET
OBJECT|ENCODING OBJECT|FREQ OBJECT|IDLETIME OBJECT|REFCOUNT OBJECT|HELP MEMORY|USAGE SLOWLOG|GET SLOWLOG|LEN
SLOWLOG|RESET LATENCY|LATEST LATENCY|HISTORY LATENCY|RESET FUNCTION|FLUSH SCRIPT|FLUSH SCRIPT|LOAD SCRIPT|EXISTS COMMAND|COUNT
COMMAND|GETKEYS COMMAND|INFO COMMAND|DOCS FCALL FCALL_RO FUNCTION|LOAD FUNCTION|DELETE FUNCTION|DUMP FUNCTION|RESTORE FUNCTION|KILL""".split()
COMMANDS += """HSET HMSET HSETNX HGET HMGET HDEL HLEN HSTRLEN HEXISTS HINCRBY HINCRBYFLOAT HKEYS HVALS HGETALL HRANDFIELD HSCAN LPUSH RPUSH
LPUSHX RPUSHX LPOP RPOP LMPOP LMOVE RPOPLPUSH LLEN LINDEX LSET LINSERT LRANGE LTRIM LREM LPOS SADD SREM SMOVE SCARD SISMEMBER SMISMEMBER
SMEMBERS SPOP SRANDMEMBER SSCAN SINTER SINTERCARD SINTERSTORE SUNION SUNIONSTORE SDIFF SDIFFSTORE ZADD ZINCRBY ZREM ZCARD ZSCORE ZMSCORE
ZRANK ZREVRANK ZCOUNT ZLEXCOUNT ZRANGE ZRANGESTORE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZRANGEBYLEX ZREVRANGEBYLEX ZREMRANGEBYRANK
ZREMRANGEBYSCORE ZREMRANGEBYLEX ZPOPMIN ZPOPMAX ZMPOP ZRANDMEMBER ZSCAN ZINTER ZINTERCARD ZINTERSTORE ZUNION ZUNIONSTORE ZDIFF
ZDIFFSTORE""".split()

# Values of the arguments, by how many there are: words, numbers, and a mixture.
FILLERS = (
    ["x", "y", "z", "w", "v", "u"],
    ["x", "1", "0", "-1", "2", "3"],
    ["7", "7", "7", "7", "7", "7"],
    ["0", "x", "1", "y", "-1", "nx"],
)

# What would end the connection, take long, or answer with something that varies.
LEFT_OUT = {
    ("CLIENT|PAUSE", 1), ("CLIENT|PAUSE", 2), ("OBJECT|HELP", 0), ("WAIT", 2), ("TIME", 0), ("RANDOMKEY", 0),
    ("SLOWLOG|GET", 0), ("SLOWLOG|GET", 1), ("SLOWLOG|LEN", 0), ("LATENCY|LATEST", 0),
}


def script():
    lines = []
    for command in COMMANDS:
        for count in range(7):
            if (command, count) in LEFT_OUT:
                continue
            seen = set()
            for filler in FILLERS:
                words = filler[:count]
                if tuple(words) in seen:
                    continue
                seen.add(tuple(words))
                if command == "SCAN" and words[:1] == ["7"]:
                    continue  # a cursor nobody handed out: scan.txt has that
                shape = "@shape " if command == "SLOWLOG" else ""
                lines.append(shape + " ".join([command.replace("|", " ")] + words))
                if command in ("MULTI", "WATCH"):
                    lines.append("DISCARD")
                if command in ("SELECT", "RESET", "HELLO"):
                    lines.append("@close")
        lines += ["FLUSHALL", "SET x 5"]
    return parse_script("arity", "\n".join(lines))
