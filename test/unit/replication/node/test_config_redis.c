#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "node/config.h"

static char error[CONFIG_ERROR_BYTES];
static const char *main_text;

static int read_file(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len)
{
    const char *text = strcmp(path, "redis.conf") == 0     ? main_text
                       : strcmp(path, "/d/more.conf") == 0 ? "port 2\nmaxclients 2\n"
                                                           : NULL;
    if (text == NULL)
        return ST_NOTFOUND;
    *ret_text = mem_strdup(text);
    *ret_len = strlen(text);
    return 0;
}

/* Loads settings as `torcd redis.conf [flag value]` does. Returns NULL if they are refused. */
static struct settings *load(const char *text, char *flag, char *value)
{
    char *argv[] = {"torcd", "redis.conf", flag, value, NULL};
    struct settings *s = settings_new();
    struct config_request request;
    main_text = text;
    if (config_load(s, flag != NULL ? 4 : 2, argv, NULL, read_file, &request, error) == 0)
        return s;
    settings_unref(s);
    return NULL;
}

#define TLS "tls-cert-file c\ntls-ca-cert-file ca\n"

static void test_directives_take_effect(void **state)
{
    static const struct {
        const char *text, *name, *value;
    } rows[] = {
        {"requirepass c2VjcmV0==", "password", "c2VjcmV0=="},
        {"requirepass =x", "password", "=x"},
        {"# mine\r\nREQUIREPASS \"a \\x41#\"\r\n", "password", "a A#"},
        {"requirepass 'it\\'s'", "password", "it's"},
        {"timeout 1", "port", "6379"},
        {"port 1\nport 2", "port", "2"},
        {"port 1\nport = 3", "port", "3"},
        {"bind * -::*", "address", "* -::"},
        {"appendonly no\nsave \"\"", "persistence", "yes"},
        {"appendonly no\npersistence = no", "persistence", "no"},
        {"appendfsync always", "fsync", "always"},
        {"io-threads 4", "io-threads", "0"},
        {"databases 1", "databases", "16"},
        {"lua-time-limit 100", "script-time-max", "100"},
        {"lua-time-limit 0", "script-time-max", "60000"},
        {"availability-zone a", "zone", "a"},
        {"logfile l\ndir /d/", "log-file", "/d/l"},
        {"logfile \"\"\ndir /d", "log-file", ""},
        {"dir /d\naclfile /a\n", "acl-file", "/a"},
        {"dir /d\nlogfile l\nlog-file = m", "log-file", "m"},
        {"dir /d\nport 1\ninclude more.conf", "port", "2"},
        {"include /d/more.conf\nport 1", "port", "1"},
        {"replicaof no one\ncluster-enabled no\nport 1", "port", "1"},
        {"replicaof h 1\ncluster-enabled yes\njoin h:2", "join", "h:2"},
        {"rename-command A \"\"\nrename-command b c", "disabled-commands", "A b"},
        {"maxmemory-policy allkeys-lrm", "maxmemory-policy", "allkeys-lru"},
        {"slowlog-max-len 10000000", "slowlog-max-len", "100000"},
        {"notify-keyspace-events Eoxc", "notify-keyspace-events", "xE"},
        {"tls-auth-clients yes", "tls-auth-clients", "no"},
        {TLS "tls-port 1\nport 0", "port", "1"},
        {TLS "tls-port 1\nport 0", "tls", "required"},
        {TLS "tls-port 1\nport 1", "tls", "optional"},
        {TLS "tls-port 1\nport 0", "tls-auth-clients", "yes"},
        {TLS "tls-port 1\nport 0\ntls-auth-clients no", "tls-auth-clients", "no"},
        {TLS "tls-replication yes\ntls-cluster no", "peer-tls", "required"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char value[CONFIG_VALUE_BYTES_MAX];
        BUFFER_AUTO struct buffer text = {0};
        buffer_printf(&text, "hz 10\n%s%c", rows[i].text, 0);
        struct settings *s = load((const char *)text.data, NULL, NULL);
        if (s == NULL)
            fail_msg("%s: %s", rows[i].text, error);
        config_format(s, (unsigned)config_find(slice_str(rows[i].name)), value);
        if (strcmp(value, rows[i].value) != 0)
            fail_msg("%s: %s is '%s'", rows[i].text, rows[i].name, value);
        settings_unref(s);
    }
}

static void test_others_are_noted_once(void **state)
{
    struct settings *s = load("bind ::1\nsave 1 1\nhz 10\nsave 2 2\nmasterauth SSS\ntls-ciphers x\n"
                              "dir /d\ndbfilename my.rdb\n",
                              "--appendonly", "no");
    assert_true(s->persistence);
    assert_true(slice_equal(buffer_slice(&s->notes.ignored),
                            slice_str("save hz masterauth dbfilename appendonly")));
    static const char warning[] =
        "redis.conf:6: tls-ciphers is ignored: Torc's ciphers can't be chosen";
    assert_true(
        slice_equal(buffer_slice(&s->notes.warnings), slice_make(warning, sizeof(warning))));
    assert_string_equal(s->notes.redis_dump, "/d/my.rdb");
    settings_unref(s);
    s = load("databases 17\n", NULL, NULL);
    assert_non_null(memmem(s->notes.warnings.data, s->notes.warnings.len, "KEYSPACE CREATE", 15));
    assert_non_null(memmem(s->notes.warnings.data, s->notes.warnings.len, "has no bind", 11));
    settings_unref(s);
}

static void test_what_would_harm_is_refused_without_a_password(void **state)
{
    static const struct {
        const char *text, *error;
    } rows[] = {
        {"port 1\nreplicaof h 1", "redis.conf:2: Redis' replicaof can't be ignored"},
        {"slaveof h 1", "expect and join"},
        {"cluster-enabled yes", "expect and join"},
        {"rename-command CONFIG SSS SSS", "two words"},
        {"redis.requirepass SSS", "expected the name"},
        {"sentinel auth-pass m SSS", "file of Sentinel"},
        {"tls-key-file-pass SSS\ntls-port 1", "openssl pkey"},
        {"tls-ca-cert-dir d\ntls-cluster yes", "into one file"},
        {"tls-cert-file c\ntls-auth-clients yes", "needs tls-ca-cert-file"},
        {TLS "tls-port 1", "redis.conf:3: Torc has one port"},
        {"lua-time-limit soon", "redis.conf:1: lua-time-limit: bad value"},
        {"port 0", "Redis serves only its Unix socket, and Torc has none: choose a port"},
        {"requirpass SSS", "did you mean 'requirepass'?"},
        {"requirepass SSS SSS", "takes one value"},
        {"requirepass \"SSS", "quote is not closed"},
        {"requirepass\nSSS", "redis.conf:1: expected a name and a value"},
        {"port 1\nSSS==", "redis.conf:2: expected the name"},
        {"port 1\nSSS", "redis.conf:2: expected a name"},
        {"user a >SSS\naclfile f", "redis.conf:1: users are named here and in acl-file"},
        {"include none.conf", "redis.conf:1: none.conf: can't be read"},
        {"include redis.conf", "include itself"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_null(load(rows[i].text, NULL, NULL));
        if (strstr(error, rows[i].error) == NULL || strstr(error, "SSS") != NULL)
            fail_msg("%s: %s", rows[i].text, error);
    }
    assert_null(load("port 1", "--replicaof", "h 1"));
    assert_null(load("port = 1", "--replicaof", "h"));
    assert_non_null(strstr(error, "follows no other server"));
    assert_null(load("port 1", "--config", "redis.conf"));
    assert_null(load("daemonize = yes", NULL, NULL));
    assert_non_null(strstr(error, "is a directive of Redis"));
}

static void test_rewrite_changes_only_what_was_set(void **state)
{
    static const char text[] = "# mine\nrequirepass old\nappendonly no\nmaxclients 1\n"
                               "include /d/more.conf\nrequirepass older\n";
    static const char after[] = "# mine\nrequirepass \"a b\"\nappendonly no\nmaxclients \"5\"\n"
                                "include /d/more.conf\nrequirepass \"a b\"\n"
                                "# Written by CONFIG REWRITE\nmaxclients \"5\"\n";
    struct settings *s = load(text, "--zone", "z");
    assert_int_equal(config_set(s, CONFIG_INDEX_password, slice_str("a b"), FROM_COMMAND, error),
                     0);
    assert_int_equal(config_set(s, CONFIG_INDEX_max_clients, slice_str("5"), FROM_COMMAND, error),
                     0);
    for (int round = 0; round < 2; round++) {
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(config_rewrite(s, slice_str(round == 0 ? text : after), &out, error), 0);
        buffer_append_u8(&out, 0);
        assert_string_equal((const char *)out.data, after);
    }
    settings_unref(s);
    s = load(after, NULL, NULL);
    assert_int_equal(s->max_clients, 5);
    assert_string_equal(s->password, "a b");
    settings_unref(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_directives_take_effect),
        cmocka_unit_test(test_others_are_noted_once),
        cmocka_unit_test(test_what_would_harm_is_refused_without_a_password),
        cmocka_unit_test(test_rewrite_changes_only_what_was_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
