/* Users and their rights: parsing and printing rules, and what they allow. Expected results come
 * from redis-server 7.0.15, except those marked as Torc's own. */
#include "acl/rights.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/status.h"
#include "catalog/category.h"

#define WORDS_MAX 24
#define SEED      0x5eed0ac1

static int split(char *text, struct slice *words)
{
    char *rest = NULL;
    int count = 0;
    for (char *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        words[count++] = slice_str(word);
    return count;
}

static int set(struct user *u, const char *rules, char error[USER_ERROR_BYTES])
{
    char text[1024];
    struct slice words[WORDS_MAX];
    snprintf(text, sizeof(text), "%s", rules);
    return user_set(u, words, split(text, words), error);
}

static struct user *user_of(const char *rules)
{
    char error[USER_ERROR_BYTES] = "";
    struct user *u = user_create(slice_str("someone"));
    if (set(u, rules, error) != 0)
        fail_msg("%s: %s", rules, error);
    return u;
}

static void text_of(const struct user *u, char *text, size_t bytes)
{
    BUFFER_AUTO struct buffer out = {0};
    user_text(u, &out);
    snprintf(text, bytes, "%.*s", (int)out.len, (const char *)out.data);
}

/* Returns '+' if allowed, or what was denied: y command, k key, c channel, w whole keyspace. */
static char ask(const struct user *u, const char *line)
{
    char text[256];
    struct slice argv[WORDS_MAX];
    int arg;
    snprintf(text, sizeof(text), "%s", line);
    int argc = split(text, argv);
    const struct command *cmd = command_resolve(argv, argc);
    assert_non_null(cmd);
    assert_true(command_arity_ok(cmd, argc));
    return "+ykcw"[rights_check(u, cmd, argv, argc, &arg)];
}

/* Keys given by a count or after a keyword. Destinations need other rights than sources. */
static void keys_of_collections(void **state)
{
    static const char *const cases[] = {
        "+zunionstore w 2 r rw",
        "kzunionstore r 1 r",
        "kzunionstore w 2 r w",
        "+zunion 1 r weights 7",
        "+lmpop 1 rw left",
        "klmpop 2 rw r left",
        "+blpop rw 0",
        "+lmove rw w left left",
        "klmove w rw left left",
        "+xread streams r 0",
        "kxread streams r w 0 0",
        "+sort r store w",
        "ksort r store r",
        "+sort r by nosort get #",
        "wsort r by r*",
        "wsort r store w get *",
        "+georadius r 1 1 1 m store w",
        "kgeoradius r 1 1 1 m storedist r",
    };
    struct user *u = user_of("+@all %R~r %W~w ~rw");
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        if (ask(u, cases[i] + 1) != cases[i][0])
            fail_msg("%s: %c", cases[i], ask(u, cases[i] + 1));
    user_unref(u);
}

static void rules_become_text(void **state)
{
    static const struct {
        const char *rules, *text;
    } cases[] = {
        {"", "off resetchannels -@all"},
        {"reset", "off sanitize-payload resetchannels -@all"},
        {"on skip-sanitize-payload", "on skip-sanitize-payload resetchannels -@all"},
        {"on >a >b <a +@read -@read +get -get %RW~x %r~y %w~y",
         "on #3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d ~x ~y resetchannels "
         "-@all"},
        {"+@all -@write +set", "off resetchannels +@all -@write +set"},
        {"+config -config|set +client|id",
         "off resetchannels -@all +config -config|set +client|id"},
        {"allcommands -@dangerous", "off resetchannels +@all -@dangerous"},
        {"(~a* +get) (~b* +@all &*) clearselectors ( +set )",
         "off resetchannels -@all (resetchannels -@all +set)"},
        {"ON ~ ~ AllChannels +@ALL", "on ~ &* +@all"},
        {"on nopass ~* &* +@all", "on nopass ~* &* +@all"},
        {"+select|0 +select|0", "off resetchannels -@all +select|0"},
        /* Torc's own: rules keep their order, and rules for unsupported commands are kept */
        {"+@read -get +config|get +hget -module", "off resetchannels -@all +@read -get +config|get "
                                                  "+hget -module"},
        {"+@all -hget|x", "off resetchannels +@all -hget"},
        {"+get +@connection +select|1 -@connection", "off resetchannels -@all +get -@connection"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[1024], again[1024];
        struct user *u = user_of(cases[i].rules);
        text_of(u, text, sizeof(text));
        assert_string_equal(text, cases[i].text);
        struct user *read = user_read(slice_str("someone"), slice_str(text));
        text_of(read, again, sizeof(again));
        assert_string_equal(again, text);
        assert_int_equal(read->unrestricted, u->unrestricted);
        user_unref(read);
        user_unref(u);
    }
}

static void wrong_rules_are_refused(void **state)
{
    static const struct {
        const char *rules, *error;
    } cases[] = {
        {"(+get", "Unmatched parenthesis in acl selector starting at '(+get'."},
        {"on +nosuch", "Error in ACL SETUSER modifier '+nosuch': Unknown command or category name "
                       "in ACL"},
        {"+@nosuch", "Error in ACL SETUSER modifier '+@nosuch': Unknown command or category name "
                     "in ACL"},
        {"#abc", "Error in ACL SETUSER modifier '#abc': The password hash must be exactly 64 "
                 "characters and contain only lowercase hexadecimal characters"},
        {"~* ~b",
         "Error in ACL SETUSER modifier '~b': Adding a pattern after the * pattern (or the "
         "'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to "
         "start with an empty list of patterns"},
        {"foo", "Error in ACL SETUSER modifier 'foo': Syntax error"},
        {"%~q", "Error in ACL SETUSER modifier '%~q': Syntax error"},
        {"%R", "Error in ACL SETUSER modifier '%R': Syntax error"},
        {"+config|nosuch", "Error in ACL SETUSER modifier '+config|nosuch': Unknown command or "
                           "category name in ACL"},
        {"+config|get|x", "Error in ACL SETUSER modifier '+config|get|x': Allowing first-arg of a "
                          "subcommand is not supported"},
        {"-select|0", "Error in ACL SETUSER modifier '-select|0': Unknown command or category name "
                      "in ACL"},
        {"+select|", "Error in ACL SETUSER modifier '+select|': Syntax error"},
        /* Torc's own: errors never echo a password */
        {"<x", "Error in ACL SETUSER modifier '<': The password you are trying to remove from the "
               "user does not exist"},
        {"#$argon2id$v=19$m=99999999,t=2,p=1$c2FsdA$aGFzaA",
         "Error in ACL SETUSER modifier '#$argon2id$v=19$m=99999999,t=2,p=1$c2FsdA$aGFzaA': The "
         "password hash must be exactly 64 characters and contain only lowercase hexadecimal "
         "characters"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char error[USER_ERROR_BYTES] = "";
        struct user *u = user_create(slice_str("someone"));
        assert_int_equal(set(u, cases[i].rules, error), ST_INVALID);
        assert_string_equal(error, cases[i].error);
        user_unref(u);
    }
}

static void rights_are_as_the_rules_say(void **state)
{
    static const struct {
        const char *rules, *line;
        char expected;
    } cases[] = {
        {"+get ~a*", "get a1", '+'},
        {"+get ~a*", "get b", 'k'},
        {"+get ~a*", "set a 1", 'y'},
        {"", "auth x", '+'},
        {"+mget ~a ~b", "mget a b c", 'k'},
        {"+set +get %R~a", "get a", '+'},
        {"+set +get %R~a", "set a 1", 'k'},
        {"+set +get %W~a", "set a 1", '+'},
        {"+set +get %W~a", "set a 1 GET", 'k'},
        {"+set +get %W~a", "get a", 'k'},
        {"+bitfield %R~a", "bitfield a get u8 0", '+'},
        {"+bitfield %R~a", "bitfield a get u8 0 set u8 0 1", 'k'},
        {"+exists %W~a", "exists a", '+'},
        {"+rename %RW~a %W~b", "rename a b", '+'},
        {"+rename %RW~a %W~b", "rename b a", 'k'},
        {"+bitop %R~s* %W~d", "bitop and d s1 s2", '+'},
        {"+bitop %R~s* %W~d", "bitop and s1 s2 s3", 'k'},
        {"+eval ~a", "eval x 1 a", '+'},
        {"+eval ~a", "eval x 1 b", 'k'},
        {"+publish &n*", "publish news x", '+'},
        {"+publish &n*", "publish x news", 'c'},
        {"+@pubsub &n*", "subscribe n m", 'c'},
        {"+@pubsub &n*", "psubscribe n*", '+'},
        {"+@pubsub &n*", "psubscribe n", 'c'},
        {"+@pubsub &n*", "psubscribe *", 'c'},
        {"+@pubsub", "unsubscribe n", '+'},
        {"+config|get", "config get x", '+'},
        {"+config|get", "config set x y", 'y'},
        {"+@all -config|set ~*", "config set x y", 'y'},
        {"+@all -config|set ~*", "config get x", '+'},
        {"+select|0", "select 0", '+'},
        {"+select|0", "select 1", 'y'},
        {"+@all -select", "keyspace use jobs", '+'},
        {"+@all -select -keyspace|use", "keyspace use 1", 'y'},
        {"+@torc", "keyspace use jobs", '+'},
        {"+@read ~a (+set ~b)", "set b 1", '+'},
        {"+@read ~a (+set ~b)", "set a 1", 'k'},
        {"+@read ~a (+set ~b)", "get b", 'k'},
        /* Torc's own: keys that a command does not name */
        {"+@all ~a:*", "scan 0", 'w'},
        {"+@all ~a:*", "scan 0 MATCH a:*", '+'},
        {"+@all ~a:*", "scan 0 COUNT 5 match a:x*", '+'},
        {"+@all ~a:*", "scan 0 MATCH a*", 'w'},
        {"+@all ~a:*", "scan 0 MATCH a:* MATCH *", 'w'},
        {"+@all ~a:*", "scan 0 TYPE match COUNT a:*", 'w'},
        {"+@all %W~a:*", "scan 0 MATCH a:*", 'w'},
        {"+@all ~a?*", "scan 0 MATCH a?*", 'w'},
        {"+@all ~*", "scan 0", '+'},
        {"+@all ~a:*", "keys a:*", '+'},
        {"+@all ~a:*", "keys *", 'w'},
        {"+@all ~a:*", "list", 'w'},
        {"+@all ~a:*", "prefix a:", '+'},
        {"+@all ~a:*", "prefix a", 'w'},
        {"+@all ~a:*", "range a:1 a:2", '+'},
        {"+@all ~a:*", "range a: a;", '+'},
        {"+@all ~a:*", "range a: a<", 'w'},
        {"+@all ~a:*", "range a: +", 'w'},
        {"+@all ~-*", "range - -x", 'w'},
        {"+@all ~a:*", "range b a:", 'w'},
        {"+@all ~a:*", "randomkey", 'w'},
        {"+@all ~a:*", "flushdb", 'w'},
        {"+@all ~a:*", "flushall", 'w'},
        {"+@all ~a:*", "swapdb 0 1", 'w'},
        {"+@all ~a:*", "keyspace drop x", 'w'},
        {"+@all ~a:*", "keyspace alter x partitions 1 FLUSH", 'w'},
        {"+@all ~a:*", "keyspace alter x flush partitions all", 'w'},
        {"+@all ~a:*", "keyspace alter flush replicas 3", '+'},
        {"+@all ~a:*", "keyspace create x ttl 5 maxsize 1", '+'},
        {"+@all ~a:*", "keyspace alter x force MAXSIZE 1", 'w'},
        {"+@all ~a:*", "keyspace alter x policy allkeys-lru", 'w'},
        {"+@all ~a:*", "keyspace alter x replicas 3 ttl 5", 'w'},
        {"+@all ~a:*", "keyspace alter x history 60", '+'},
        {"+@all ~a:*", "keyspace alter x db none", 'w'},
        {"+@all %R~*", "keyspace alter x maxsize 1", 'w'},
        {"+@all ~*", "keyspace alter x maxsize 1", '+'},
        {"+@all ~*", "keyspace alter x partitions 1 flush", '+'},
        {"+@all ~a:*", "cluster getkeysinslot 1 1", 'w'},
        {"+@all ~a:*", "explain a:1", '+'},
        {"+@all ~a:*", "explain b", 'k'},
        {"+@all ~a:*", "conflicts", 'w'},
        {"+@all ~a:*", "conflicts a:1", '+'},
        {"+@all %R~a:*", "conflicts restore a:1 1", 'k'},
        {"+@all ~a:*", "dbsize", '+'},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct user *u = user_of(cases[i].rules);
        char found = ask(u, cases[i].line);
        if (found != cases[i].expected)
            fail_msg("%s: %s: %c, not %c", cases[i].rules, cases[i].line, found, cases[i].expected);
        user_unref(u);
    }
}

static void categories_are_of_the_table(void **state)
{
    for (int category = 0; category < CATEGORY_COUNT; category++) {
        char rules[64];
        const char *name = category_name((enum category)category);
        assert_int_equal(category_find(slice_str(name)), category);
        snprintf(rules, sizeof(rules), "+@%s", name);
        struct user *u = user_of(rules);
        for (unsigned i = 0; i < command_table_len; i++)
            assert_int_equal(u->parts[0].commands[i / 64] >> i % 64 & 1,
                             command_table[i].categories >> category & 1);
        user_unref(u);
    }
    assert_int_equal(category_find(slice_str("nosuch")), -1);
}

/* Redundant rules are dropped, but the printed rules must always parse to the same rights. */
static void text_keeps_the_rights(void **state)
{
    static const char *const names[] = {
        "@read", "@write",     "@fast",      "@all",       "get",    "set",        "config",
        "keys",  "@dangerous", "config|get", "config|set", "select", "@connection"};
    struct prng random = prng_make(SEED);
    for (int run = 0; run < 2000; run++) {
        char rules[1024] = "", text[1024];
        for (unsigned i = 0; i < 8; i++) {
            size_t len = strlen(rules);
            uint64_t drawn = prng_u64(&random);
            snprintf(rules + len, sizeof(rules) - len, "%c%s ", drawn & 1 ? '+' : '-',
                     names[(drawn >> 1) % (sizeof(names) / sizeof(names[0]))]);
            if (drawn >> 32 & 1)
                strcat(rules, "+select|0 ");
        }
        struct user *u = user_of(rules);
        text_of(u, text, sizeof(text));
        struct user *again = user_read(slice_str("someone"), slice_str(text));
        if (memcmp(u->parts[0].commands, again->parts[0].commands, sizeof(u->parts[0].commands)) !=
                0 ||
            ask(u, "select 0") != ask(again, "select 0"))
            fail_msg("run %d: %s is not %s", run, rules, text);
        user_unref(again);
        user_unref(u);
    }
}

static void newer_rules_never_give_more(void **state)
{
    struct user *u = user_read(slice_str("x"), slice_str("on nopass ~* &* +@all -nosuch"));
    assert_int_equal(ask(u, "get a"), '+'); /* denying an unknown command has no effect */
    user_unref(u);
    u = user_read(slice_str("x"), slice_str("on nopass ~* &* +@all -@nosuch"));
    assert_int_equal(ask(u, "get a"), 'y');
    assert_false(u->unrestricted);
    user_unref(u);
    u = user_read(slice_str("x"), slice_str("on nopass ~* &* +@all !!later"));
    assert_int_equal(ask(u, "get a"), 'y');
    user_unref(u);
}

/* Builds without collections accepted any subcommand of a collection command in a rule. */
static void released_rules_are_taken(void **state)
{
    static const struct {
        const char *rules, *line;
        char expected;
    } cases[] = {
        {"~* +@all -hget|x", "hget x f", 'y'},
        {"~* +@all -hget|x", "hlen x", '+'},
        {"~* +@all -sort|", "sort x", 'y'},
        {"~* +hget|x", "hget x f", '+'},
        {"~* +hget|x", "hget y f", 'y'},
        {"~* +pfadd|", "pfadd x", 'y'},
        {"~* +xinfo|bogus", "xinfo stream x", 'y'},
        {"~* +@all -xinfo|bogus -xgroup|", "xinfo stream x", '+'},
        {"~* +@all -xinfo|stream", "xinfo stream x", 'y'},
        /* Collection commands are in the same categories as in Redis. */
        {"~* +@read", "hget x f", '+'},
        {"~* +@read", "blpop x 0", 'y'},
        {"~* +@read", "sort x", 'y'},
        {"~* +@hash", "hset x f v", '+'},
        {"~* +@hash", "lpush x v", 'y'},
        {"~* +@all -@write", "xreadgroup group g c streams x >", 'y'},
        {"~* +@all -@dangerous", "sort_ro x", 'y'},
        {"~* +@all -@dangerous", "restorerows x t head h 0", 'y'},
        {"~x +@all", "restorerows y t head h 0", 'k'},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct user *set = user_of(cases[i].rules);
        struct user *stored = user_read(slice_str("someone"), slice_str(cases[i].rules));
        if (ask(set, cases[i].line) != cases[i].expected ||
            ask(stored, cases[i].line) != cases[i].expected)
            fail_msg("%s: %s is not %c", cases[i].rules, cases[i].line, cases[i].expected);
        user_unref(set);
        user_unref(stored);
    }
}

static void passwords_are_compared(void **state)
{
    struct user *u = user_of("on >first >second");
    assert_true(user_password_is(u, slice_str("first")));
    assert_true(user_password_is(u, slice_str("second")));
    assert_false(user_password_is(u, slice_str("third")));
    assert_false(user_password_is(u, slice_str("")));
    user_unref(u);
}

static void events_are_of_keys_one_may_read(void **state)
{
    struct user *u = user_of("on %R~a* %W~w*");
    const struct {
        const char *channel, *message;
        bool shown;
    } cases[] = {
        {"news", "b", true},
        {"__keyspace@0__:a1", "set", true},
        {"__keyspace@0__:b", "set", false},
        {"__keyspace@0__:w", "set", false},
        {"__keyevent@0__:set", "a1", true},
        {"__keyevent@0__:set", "b", false},
        {"__keyspace@x__:y__:a1", "set", false}, /* the keyspace may be x, the key y__:a1 */
        {"__keyspace@x__:a__:a1", "set", true},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        assert_int_equal(
            rights_message(u, slice_str(cases[i].channel), slice_str(cases[i].message)),
            cases[i].shown);
    user_unref(u);
}

static void events_do_not_mix_rule_sets(void **state)
{
    static const struct {
        const char *rules;
        bool shown;
    } cases[] = {
        {"~a &* +@all (~* +exists)", false},
        {"~a &* +@all (~* &* +exists)", false},
        {"~a &* +@all (~* +type +del +dbsize)", false},
        {"~a &* +@all (%W~* +@all)", false},
        {"~a &* +@all (~b &__key* +psubscribe)", true},
        {"&* +subscribe (~b +get)", true},
        {"&* +subscribe (~b +mget)", true},
        {"&* +subscribe (~b +@hash)", true},
        {"&* +subscribe (~b* +prefix)", true},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct user *u = user_of(cases[i].rules);
        if (rights_message(u, slice_str("__keyspace@0__:b"), slice_str("set")) != cases[i].shown ||
            rights_message(u, slice_str("__keyevent@0__:set"), slice_str("b")) != cases[i].shown)
            fail_msg("%s", cases[i].rules);
        user_unref(u);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rules_become_text),
        cmocka_unit_test(keys_of_collections),
        cmocka_unit_test(wrong_rules_are_refused),
        cmocka_unit_test(rights_are_as_the_rules_say),
        cmocka_unit_test(categories_are_of_the_table),
        cmocka_unit_test(text_keeps_the_rights),
        cmocka_unit_test(newer_rules_never_give_more),
        cmocka_unit_test(released_rules_are_taken),
        cmocka_unit_test(passwords_are_compared),
        cmocka_unit_test(events_are_of_keys_one_may_read),
        cmocka_unit_test(events_do_not_mix_rule_sets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
