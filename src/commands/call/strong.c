#include "call/strong.h"

#include <string.h>

#include "base/planted.h"

#define STRONG(text) "NEEDSTRONG " text
#define OTHERWISE    ", or use a strong keyspace"
#define COLLECTIONS_TEXT                                                           \
    STRONG("hashes, lists, sets, sorted sets and streams need a strong keyspace: " \
           "here one of two concurrent changes would be lost")
#define COMPARES_TEXT STRONG("this compares and writes in one step, which needs a strong keyspace")
#define RDB_TYPE_MAX  31 /* a payload of DUMP begins with its type, which is 0 for a string */

static const char *look_at_set(const struct slice *argv, int argc)
{
    for (int i = 3; i < argc; i++) {
        if (slice_is_word(argv[i], "NX") || slice_is_word(argv[i], "XX"))
            return STRONG(
                "SET with NX or XX depends on whether the key exists, which no replica knows for "
                "certain: send SET without it, or use a strong keyspace (locks need one)");
        if (slice_is_word(argv[i], "IFEQ") || slice_is_word(argv[i], "IFNE"))
            return COMPARES_TEXT;
        if (slice_is_word(argv[i], "GET"))
            return STRONG(
                "SET with GET reads and writes in one step: send GET, then SET" OTHERWISE);
        if (slice_is_word(argv[i], "KEEPTTL"))
            return STRONG(
                "SET with KEEPTTL reads and writes in one step: say when the key expires, "
                "with EX or PX" OTHERWISE);
        if (slice_is_word(argv[i], "EX") || slice_is_word(argv[i], "PX") ||
            slice_is_word(argv[i], "EXAT") || slice_is_word(argv[i], "PXAT"))
            i++; /* skip the option's value */
    }
    return NULL;
}

static const char *look_at_expire(const struct slice *argv, int argc)
{
    for (int i = 3; i < argc; i++)
        if (slice_is_word(argv[i], "NX") || slice_is_word(argv[i], "XX") ||
            slice_is_word(argv[i], "GT") || slice_is_word(argv[i], "LT"))
            return STRONG("an expiry with NX, XX, GT or LT depends on the current expiry: send it "
                          "without a condition" OTHERWISE);
    return NULL;
}

static const char *look_at_restore(const struct slice *argv, int argc)
{
    if (argc > 3 && argv[3].len > 0 && argv[3].data[0] != 0 && argv[3].data[0] <= RDB_TYPE_MAX)
        return COLLECTIONS_TEXT;
    for (int i = 4; i < argc; i++) {
        if (slice_is_word(argv[i], "REPLACE"))
            return NULL;
        if (slice_is_word(argv[i], "IDLETIME") || slice_is_word(argv[i], "FREQ"))
            i++;
    }
    return STRONG(
        "RESTORE without REPLACE depends on whether the key exists: add REPLACE" OTHERWISE);
}

const char *command_needs_strong(const struct command *cmd, const struct slice *argv, int argc)
{
    switch (cmd->does) {
    case DO_set:
        return look_at_set(argv, argc);
    case DO_expire:
    case DO_pexpire:
    case DO_expireat:
    case DO_pexpireat:
        return look_at_expire(argv, argc);
    case DO_restore:
        return look_at_restore(argv, argc);
    default:
        break;
    }
    if (!(cmd->flags & CMD_STRONG) || PLANTED(level_strong_admitted))
        return NULL;
    switch (cmd->does) {
    case DO_setnx:
    case DO_msetnx:
        return STRONG("this depends on whether keys exist, which no replica knows for certain: "
                      "send SET or MSET, or use a strong keyspace (locks need one)");
    case DO_msetex:
        return STRONG("MSETEX writes its keys in one step: send a SET for each" OTHERWISE);
    case DO_getset:
        return STRONG("GETSET reads and writes in one step: send GET, then SET" OTHERWISE);
    case DO_getdel:
        return STRONG("GETDEL reads and writes in one step: send GET, then DEL" OTHERWISE);
    case DO_append:
    case DO_setrange:
    case DO_setbit:
    case DO_bitfield:
        return STRONG("this changes a part of a value, and a write at the same time would be lost: "
                      "SET the whole value" OTHERWISE);
    case DO_incrbyfloat:
        return STRONG("only integers are counted here: use INCRBY, with cents instead of euros for "
                      "instance" OTHERWISE);
    case DO_pfadd:
    case DO_pfmerge:
    case DO_pfcount:
        return STRONG("HyperLogLogs need a strong keyspace");
    case DO_bitop:
    case DO_lcs:
        return STRONG("this needs several keys of one moment: get them by MGET, and work it out in "
                      "the client" OTHERWISE);
    case DO_rename:
    case DO_renamenx:
    case DO_copy:
    case DO_move:
        return STRONG("this reads one key and writes another in one step: send GET, SET and, to "
                      "move it, DEL" OTHERWISE);
    case DO_multi:
        return STRONG(
            "transactions need a strong keyspace: send the pipeline without a transaction "
            "(redis-py: pipeline(transaction=False))");
    case DO_req:
        return STRONG("numbered requests need a strong keyspace: SET, DEL and EXPIRE may be sent "
                      "again without a number, INCR may count twice then");
    case DO_eval:
    case DO_evalsha:
    case DO_eval_ro:
    case DO_evalsha_ro:
    case DO_fcall:
    case DO_fcall_ro:
        return STRONG("scripts read and write in one step, which needs a strong keyspace");
    case DO_delex:
        return argc > 2 ? COMPARES_TEXT
                        : STRONG("DELEX is made for conditions: send DEL" OTHERWISE);
    case DO_cas:
    case DO_delifeq:
    case DO_watch:
        return COMPARES_TEXT;
    default:
        return COLLECTIONS_TEXT;
    }
}

#define CONTEXT(text) \
    "NEEDCONTEXT a key of this keyspace may have several values: read it with VGET" text

const char *command_siblings_refusal(const struct command *cmd, bool siblings)
{
    if (cmd->flags & CMD_SIBLINGS)
        return siblings ? NULL
                        : "ERR VGET, VSET and VDEL need a keyspace with siblings: in a cluster, "
                          "create one with KEYSPACE CREATE name MODE quorum SIBLINGS";
    if (!siblings)
        return NULL;
    switch (cmd->does) {
    case DO_get:
    case DO_mget:
    case DO_exists:
    case DO_touch:
    case DO_type:
    case DO_ttl:
    case DO_pttl:
    case DO_expiretime:
    case DO_pexpiretime:
    case DO_object_encoding:
    case DO_object_freq:
    case DO_object_idletime:
    case DO_object_refcount:
    case DO_memory_usage:
        return NULL;
    case DO_req:
        return STRONG("numbered requests need a strong keyspace: VSET and VDEL may be sent again "
                      "without a number, and VGET shows a repeated value once");
    case DO_del:
    case DO_delex:
    case DO_delifeq:
    case DO_getdel:
        return CONTEXT(", then send VDEL key context");
    case DO_expire:
    case DO_pexpire:
    case DO_expireat:
    case DO_pexpireat:
    case DO_persist:
    case DO_getex:
        return CONTEXT(", then send VSET key context value with EX, PX or PERSIST");
    default:
        break;
    }
    bool on_strings = cmd->group == GROUP_STRING || cmd->group == GROUP_BITMAP ||
                      cmd->group == GROUP_GENERIC || cmd->group == GROUP_PLAIN;
    if ((cmd->flags & CMD_STRONG) && !on_strings)
        return NULL;
    return cmd->flags & CMD_WRITE ? CONTEXT(", then send VSET key context value") : CONTEXT("");
}
