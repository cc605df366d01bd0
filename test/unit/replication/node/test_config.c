#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "node/config.h"
#include "node/shares.h"

static char error[CONFIG_ERROR_BYTES];
static const char *file_text;

static int read_file(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len)
{
    if (file_text == NULL)
        return ST_NOTFOUND;
    *ret_text = mem_strdup(file_text);
    *ret_len = strlen(file_text);
    return 0;
}

/* Loads from a file's text, one environment variable and up to four arguments (NULL: none). */
static int load(struct settings *s, const char *text, char *variable, char *a1, char *a2, char *a3)
{
    char *argv[] = {"torcd", a1, a2, a3, NULL};
    char *environment[] = {"TORC_CONFIG=/x/torc.conf", variable, NULL};
    int argc = a1 == NULL ? 1 : a2 == NULL ? 2 : a3 == NULL ? 3 : 4;
    struct config_request request;
    file_text = text;
    error[0] = '\0';
    return config_load(s, argc, argv, text == NULL ? environment + 1 : environment, read_file,
                       &request, error);
}

static const char *get(const struct settings *s, const char *name)
{
    static char out[CONFIG_VALUE_BYTES_MAX];
    int index = config_find(slice_str(name));
    assert_true(index >= 0);
    config_format(s, (unsigned)index, out);
    return out;
}

static int set(struct settings *s, const char *name, const char *value)
{
    int index = config_find(slice_str(name));
    assert_true(index >= 0);
    return config_set(s, (unsigned)index, slice_str(value), FROM_COMMAND, error);
}

static void test_defaults_format_and_parse_back(void **state)
{
    struct settings *s = settings_new();
    char out[CONFIG_VALUE_BYTES_MAX];
    assert_int_equal(s->port, 7400);
    assert_int_equal(s->fsync, FSYNC_ALWAYS);
    assert_int_equal(s->log_level, LOG_NOTICE);
    assert_int_equal(config_check(s, error), 0);
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        size_t len = config_format(s, i, out);
        if (config_set(s, i, slice_make(out, len), FROM_FLAG, error) != 0)
            fail_msg("%s: %s: %s", config_name(i), out, error);
    }
    settings_unref(s);
}

static void test_names_are_unique(void **state)
{
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        assert_int_equal(config_find(slice_str(config_name(i))), i);
        if (config_alias(i) != NULL)
            assert_int_equal(config_find(slice_str(config_alias(i))), i);
    }
    assert_int_equal(config_find(slice_str("MAX_Clients")), CONFIG_INDEX_max_clients);
    assert_int_equal(config_find(slice_str("")), -1);
    assert_int_equal(config_find(slice_str("por")), -1);
}

static void test_precedence(void **state)
{
    struct settings *s = settings_new();
    assert_int_equal(load(s, "port = 1\n", NULL, NULL, NULL, NULL), 0);
    assert_int_equal(s->port, 1);
    assert_int_equal(s->source[CONFIG_INDEX_port], FROM_FILE);
    assert_int_equal(load(s, "port = 1\n", "TORC_PORT=2", NULL, NULL, NULL), 0);
    assert_int_equal(s->port, 2);
    assert_int_equal(load(s, "port = 1\n", "TORC_PORT=2", "--port", "3", NULL), 0);
    assert_int_equal(s->port, 3);
    assert_int_equal(load(s, "port = 1\n", "TORC_PORT=2", "4", NULL, NULL), 0);
    assert_int_equal(s->port, 4);
    assert_string_equal(s->file, "/x/torc.conf");
    settings_unref(s);
}

static void test_flags(void **state)
{
    struct settings *s = settings_new();
    assert_int_equal(load(s, NULL, NULL, "--no-persistence", "--node-id=n-1", "--protected-mode"),
                     0);
    assert_false(s->persistence);
    assert_true(s->protected_mode);
    assert_string_equal(s->node_id, "n-1");
    assert_int_equal(load(s, NULL, NULL, "--requirepass", "a b", "--appendfsync=no"), 0);
    assert_string_equal(s->password, "a b");
    assert_int_equal(s->fsync, FSYNC_NEVER);
    assert_int_equal(load(s, NULL, NULL, "--prot", "1", NULL), ST_INVALID);
    assert_string_equal(error, "flag --prot: unknown setting 'prot'; did you mean 'port'?");
    assert_int_equal(load(s, NULL, NULL, "--no-port", NULL, NULL), ST_INVALID);
    assert_int_equal(load(s, NULL, NULL, "--port", NULL, NULL), ST_INVALID);
    assert_string_equal(error, "flag --port: needs a value");
    assert_int_equal(load(s, NULL, NULL, "--port", "70000", NULL), ST_INVALID);
    assert_string_equal(error, "flag --port: bad value '70000' for 'port': argument must be a "
                               "number between 0 and 65535 inclusive");
    assert_int_equal(load(s, NULL, NULL, "--config", NULL, NULL), ST_INVALID);
    assert_int_equal(load(s, NULL, NULL, "serve", NULL, NULL), ST_INVALID);
    assert_int_equal(load(s, NULL, NULL, "--config", "/none", NULL), ST_INVALID);
    assert_string_equal(error, "/none: can't be read: not found");
    settings_unref(s);
}

static void test_flags_of_other_stores(void **state)
{
    static const struct {
        char *a1, *a2, *a3;
        const char *name, *value, *port;
    } rows[] = {
        {"-node-id=n1", NULL, NULL, "node-id", "n1", "7400"},
        {"--id", "n1", "-p=1", "node-id", "n1", "1"},
        {"-db-path", "/d", NULL, "data-dir", "/d", "7400"},
        {"--addr", ":8001", NULL, "address", "*", "8001"},
        {"--address", "h:8001", NULL, "address", "h", "8001"},
        {"--address=[::1]:8001", NULL, NULL, "address", "::1", "8001"},
        {"--address", "::1", NULL, "address", "::1", "7400"},
        {"--address", "-::1", NULL, "address", "-::1", "7400"},
        {"127.0.0.1:8001", NULL, NULL, "address", "127.0.0.1", "8001"},
        {"--raft-addr", ":9", NULL, "peer-port", "9", "7400"},
        {"--peers", ":8001,h:1 :8002", NULL, "join", "127.0.0.1:8001,h:1 127.0.0.1:8002", "7400"},
        {"--seed-nodes", "[::1]:1", NULL, "join", "[::1]:1", "7400"},
        {"-protected-mode", "-port", "2", "protected-mode", "yes", "2"},
        {"--password", "-c", NULL, "password", "-c", "7400"},
        {"server", NULL, NULL, "node-id", "", "7400"},
        {"server", "8001", "--id=n1", "node-id", "n1", "8001"},
        {"--db-path=/d", "server", "--address=h:1", "data-dir", "/d", "1"},
        {"--protected-mode", "server", "-p=1", "protected-mode", "yes", "1"},
        {"--id", "server", "server", "node-id", "server", "7400"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct settings *s = settings_new();
        if (load(s, NULL, NULL, rows[i].a1, rows[i].a2, rows[i].a3) != 0)
            fail_msg("%s: %s", rows[i].a1, error);
        assert_string_equal(get(s, rows[i].name), rows[i].value);
        assert_string_equal(get(s, "port"), rows[i].port);
        settings_unref(s);
    }
    struct settings *s = settings_new();
    assert_int_equal(load(s, "db-path = /d\n", NULL, NULL, NULL, NULL), ST_INVALID);
    assert_non_null(strstr(error, "did you mean 'data-dir'?"));
    assert_int_equal(load(s, NULL, NULL, "client", NULL, NULL), ST_INVALID);
    assert_int_equal(load(s, NULL, NULL, "--password", "my", "server"), ST_INVALID);
    assert_non_null(strstr(error, "Quote a password"));
    settings_unref(s);
}

static void test_likely_mistakes_keep_their_meaning_and_get_a_warning(void **state)
{
    static const struct {
        const char *line, *value, *warning;
    } rows[] = {
        {"password = 'secret'", "'secret'", "torc.conf:1: the quotes are part"},
        {"password = \u201csecret\u201d", "\u201csecret\u201d", "the quotes are part"},
        {"password = secret ; mine", "secret ; mine", "torc.conf:1: what looks like a comment"},
        {"password = # secret", "# secret", "what looks like a comment"},
        {"password = \"secret # mine\"", "secret # mine", NULL},
        {"password = secret#1;'", "secret#1;'", NULL},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct settings *s = settings_new(), *again = settings_new();
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(load(s, rows[i].line, NULL, NULL, NULL, NULL), 0);
        assert_string_equal(s->password, rows[i].value);
        const char *warning = (const char *)s->notes.warnings.data;
        assert_int_equal(warning != NULL, rows[i].warning != NULL);
        assert_true(warning == NULL ||
                    (strstr(warning, rows[i].warning) && !strstr(warning, "secret")));
        assert_int_equal(config_rewrite(s, slice_str(rows[i].line), &out, error), 0);
        assert_int_equal(config_parse_file(again, "f", buffer_slice(&out), error), 0);
        assert_string_equal(again->password, rows[i].value);
        assert_int_equal(again->notes.warnings.len, 0);
        settings_unref(again);
        settings_unref(s);
    }
    struct settings *s = settings_new();
    assert_int_equal(load(s, NULL, "TORC_PASSWORD=\"x\"", NULL, NULL, NULL), 0);
    assert_string_equal((const char *)s->notes.warnings.data,
                        "environment TORC_PASSWORD: the quotes are part of the value");
    settings_unref(s);
}

static void test_password_hash(void **state)
{
    struct settings *s = settings_new();
    static const char good[] = "$argon2id$v=19$m=65536,t=2,p=1$c2FsdA$aGFzaA";
    static const char *const bad[] = {
        "$argon2id$v=19$m=65536,t=2,p=1$c2FsdA$",
        "$argon2id$v=19$m=65536,t=2,p=1$c2FsdA",
        "$argon2i$v=19$m=65536,t=2,p=1$c2FsdA$aGFzaA",
        "$argon2id$v=19$m=65536,t=2,p=2$c2FsdA$aGFz",
        "$argon2id$v=19$m=262145,t=2,p=1$c2FsdA$aGFz",
        "$argon2id$v=19$m=65536,t=17,p=1$c2FsdA$aGFz",
        "$argon2id$v=19$m=-65536,t=2,p=1$c2FsdA$aGFz",
        "$argon2",
        "$argon2id$v=19$m=65536,t=2,p=1$c2FsdA$aGF$zA",
        "$argon2id$v=19$m=65536,t=2,p=1$$aGFz",
    };
    char longest[200];
    memset(longest, 'x', sizeof(longest));
    memcpy(longest, good, sizeof(good) - 1);
    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(
            config_set(s, CONFIG_INDEX_password, slice_str(bad[i]), FROM_COMMAND, error),
            ST_INVALID);
    assert_int_equal(
        config_set(s, CONFIG_INDEX_password, slice_make(longest, 128), FROM_COMMAND, error),
        ST_INVALID);
    assert_int_equal(
        config_set(s, CONFIG_INDEX_password, slice_make(longest, 127), FROM_COMMAND, error), 0);
    assert_int_equal(config_set(s, CONFIG_INDEX_password, slice_str(good), FROM_COMMAND, error), 0);
    assert_true(config_is_hash(slice_str(s->password)));
    assert_int_equal(config_set(s, CONFIG_INDEX_password, slice_str("argon2"), FROM_FILE, error),
                     0);
    assert_false(config_is_hash(slice_str(s->password)));
    settings_unref(s);
}

static void test_environment(void **state)
{
    struct settings *s = settings_new();
    assert_int_equal(load(s, NULL, "TORC_DATA_DIR=/d", NULL, NULL, NULL), 0);
    assert_string_equal(s->data_dir, "/d");
    assert_int_equal(load(s, NULL, "TORC_SERVICE_HOST=10.0.0.1", NULL, NULL, NULL), 0);
    static char *const others[] = {
        "TORC_SERVER=h:1", "TORC_USER=u", "TORC_BUILD=b", "TORC_TEST_SEED=1", "TORC_PORT=tcp://h:1",
        "TORC_PORT_7400_TCP_ADDR=h", "TORC_SOURCE_PASSWORD=p", "TORC_CACERT=f", "TORC_CERT=f",
        "TORC_KEY=f",
        /* of services `torc` and `torc-peer`, with other ports */
        "TORC_PORT_7402_TCP=tcp://h:7402", "TORC_PORT_7401_UDP_PORT=1",
        "TORC_PORT_9_SCTP_PROTO=sctp", "TORC_SERVICE_PORT_CLIENTS=1", "TORC_PEER_SERVICE_HOST=h",
        "TORC_PEER_SERVICE_PORT=7401", "TORC_PEER_PORT=tcp://h:7401",
        "TORC_PEER_PORT_7401_TCP_ADDR=h", "TORC_PEER_PORT=udp://h:7401"};
    for (unsigned i = 0; i < ARRAY_SIZE(others); i++)
        assert_int_equal(load(s, NULL, others[i], NULL, NULL, NULL), 0);
    assert_int_equal(load(s, "", NULL, NULL, NULL, NULL), 0); /* TORC_CONFIG itself */
    static const struct {
        char *variable;
        const char *error;
    } unknown[] = {
        {"TORC_FSNC=always",
         "environment TORC_FSNC: unknown setting 'FSNC'; did you mean 'fsync'?"},
        {"TORC_KEY_BYTE_MAX=1", "environment TORC_KEY_BYTE_MAX: unknown setting 'KEY_BYTE_MAX'; "
                                "did you mean 'key-bytes-max'?"},
        {"TORC_NOBODYS=x", "environment TORC_NOBODYS: unknown setting 'NOBODYS'"},
        {"TORC_TEST_=x", "environment TORC_TEST_: unknown setting 'TEST_'"},
        {"TORC_=x", "environment TORC_: unknown setting ''"},
        {"TORC_PORT_7402=1", "environment TORC_PORT_7402: unknown setting 'PORT_7402'"},
        {"TORC_PORT_X_TCP=1", "environment TORC_PORT_X_TCP: unknown setting 'PORT_X_TCP'"},
        {"TORC_PORT_1_TCPS=1", "environment TORC_PORT_1_TCPS: unknown setting 'PORT_1_TCPS'"},
        {"TORC_PEER_PROT=1",
         "environment TORC_PEER_PROT: unknown setting 'PEER_PROT'; did you mean 'peer-port'?"},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(unknown); i++) {
        assert_int_equal(load(s, NULL, unknown[i].variable, NULL, NULL, NULL), ST_INVALID);
        assert_string_equal(error, unknown[i].error);
    }
    assert_int_equal(load(s, NULL, "TORC_FSYNC=maybe", NULL, NULL, NULL), ST_INVALID);
    assert_string_equal(error, "environment TORC_FSYNC: bad value 'maybe' for 'fsync': argument "
                               "must be one of the following: always, everysec, never, no");
    settings_unref(s);
}

static void test_file(void **state)
{
    struct settings *s = settings_new();
    const char *good = "# comment\n; another = 1\n[torc]\n\n  port=7\r\n"
                       "password = \"a;b # \\\"\\\\ \\x41 \"\n"
                       "client-output-buffer-limit = normal 0 0 0\n"
                       "client-output-buffer-limit = pubsub 1mb 1kb 5\n"
                       "timeout = 5m";
    assert_int_equal(load(s, good, NULL, NULL, NULL, NULL), 0);
    assert_int_equal(s->port, 7);
    assert_string_equal(s->password, "a;b # \"\\ A ");
    assert_int_equal(s->timeout, 300);
    assert_string_equal(get(s, "client-output-buffer-limit"),
                        "normal 0 0 0 slave 268435456 67108864 60 pubsub 1048576 1024 5");
    struct {
        const char *text, *error;
    } bad[] = {
        {"port = 1\nport = 2\n", "/x/torc.conf:2: 'port' was set in line 1 already"},
        {"port = 1\nbind = x\naddress = y\n",
         "/x/torc.conf:3: 'address' was set in line 2 already"},
        {"port = 1\nrequirepass c2VjcmV0==\n",
         "/x/torc.conf:2: expected 'name = value', as in the lines before. Only a file that begins "
         "in the format of redis.conf may have both"},
        {"port = 1\nc2VjcmV0==\n", "/x/torc.conf:2: expected the name of a setting"},
        {"port = 1 ; mine\n", "/x/torc.conf:1: bad value '1 ...' for 'port': argument must be a "
                              "number between 0 and 65535 inclusive. A comment needs its own line"},
        {"[server]\n", "/x/torc.conf:1: the only heading allowed is [torc]"},
        {"maxclient = 5\n",
         "/x/torc.conf:1: unknown setting 'maxclient'; did you mean 'maxclients'?"},
        {"zzzzzzzzzzz = 5\n", "/x/torc.conf:1: unknown setting 'zzzzzzzzzzz'"},
        {"fsync = \"always\n", "/x/torc.conf:1: bad quoting: a quoted value ends with \" and may "
                               "hold \\\" \\\\ \\n \\r \\t \\xHH"},
        {"partitions = 3\n",
         "/x/torc.conf:1: bad value '3' for 'partitions': argument must be a number between 1 and "
         "16384 inclusive, a power of two"},
        {"node-id = a/b\n",
         "/x/torc.conf:1: bad value 'a/b' for 'node-id': argument must be a text of 0 to 64 bytes "
         "of letters, digits, '.', '_' and '-'"},
        {"audit-log = foo\n",
         "/x/torc.conf:1: bad value 'foo' for 'audit-log': argument must be a text of 1 to 64 "
         "bytes: "
         "any of auth, admin, denied, write and read, with commas between them"},
        {"log-bytes-max = 64mb\n", "log-bytes-max (67108864) must be at least four times "
                                   "log-segment-bytes (67108864)"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct settings *fresh = settings_new();
        assert_int_equal(load(fresh, bad[i].text, NULL, NULL, NULL, NULL), ST_INVALID);
        assert_string_equal(error, bad[i].error);
        settings_unref(fresh);
    }
    settings_unref(s);
}

/* What is ASCII in `text`, with `mark`, in units of 2 or 4 bytes. */
static void widen(const char *mark, size_t unit, bool little, const char *text, struct buffer *out)
{
    buffer_append(out, mark, unit);
    for (; *text != '\0'; text++) {
        for (size_t i = 0; i < unit; i++)
            buffer_append_u8(out, i == (little ? 0 : unit - 1) ? (uint8_t)*text : 0);
    }
}

/* A file with these two settings: read right, and kept by a rewrite. */
static void check_two_settings(struct slice text)
{
    struct settings *s = settings_new(), *again = settings_new();
    assert_int_equal(config_parse_file(s, "f", text, error), 0);
    assert_int_equal(s->max_clients, 500);
    assert_int_equal(s->port, 7);
    BUFFER_AUTO struct buffer out = {0};
    assert_int_equal(config_rewrite(s, text, &out, error), 0);
    assert_int_equal(config_parse_file(again, "f", buffer_slice(&out), error), 0);
    assert_int_equal(again->max_clients, 500);
    settings_unref(again);
    settings_unref(s);
}

/* As editors of all systems save the same two settings. */
static void test_file_as_saved(void **state)
{
    static const char *const texts[] = {
        "\xef\xbb\xbf# Our server\nmax-clients = 500\nport = 7\n",
        "\xef\xbb\xbfmax-clients = 500\r\nport = 7  \t\r\n",
        "# Our server\rmax-clients = 500 \rport = 7\r",
        "max-clients = 500\r\n\r\nport = 7",
        "# Our server\rmax-clients = 500\rport = 7\n",           /* CR, and an editor added an LF */
        "\xef\xbb\xbfmax-clients = 500\r\n\xef\xbb\xbfport = 7", /* of two files */
        "max-clients\xc2\xa0=\xc2\xa0"
        "500\xc2\xa0 \nport = 7",
    };
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        check_two_settings(slice_str(texts[i]));
}

/* "Unicode" of Windows, with a byte-order mark; CONFIG REWRITE makes UTF-8 of it. */
static void test_file_of_wide_characters(void **state)
{
    static const char text[] = "# Our server\r\nmax-clients = 500\r\nport = 7\r\n";
    static const struct {
        const char *mark;
        size_t unit;
        bool little;
    } forms[] = {
        {"\xff\xfe", 2, true},
        {"\xfe\xff", 2, false},
        {"\xff\xfe\0", 4, true},
        {"\0\0\xfe\xff", 4, false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
        BUFFER_AUTO struct buffer wide = {0}, out = {0};
        widen(forms[i].mark, forms[i].unit, forms[i].little, text, &wide);
        check_two_settings(buffer_slice(&wide));
        struct settings *s = settings_new();
        assert_int_equal(config_rewrite(s, buffer_slice(&wide), &out, error), 0);
        assert_memory_equal(out.data, text, strlen("# Our server"));
        settings_unref(s);
    }
    /* cut off in a character, a lone surrogate, and no mark */
    static const char damaged[][7] = {"\xff\xfep\0o", "\xff\xfe#\0\0\xdc", "#\0\x16\x04\n\0"};
    static const size_t lengths[] = {5, 6, 6};
    for (size_t i = 0; i < ARRAY_SIZE(damaged); i++) {
        struct settings *s = settings_new();
        assert_int_equal(config_parse_file(s, "f", slice_make(damaged[i], lengths[i]), error),
                         ST_INVALID);
        assert_non_null(strstr(error, "UTF-16"));
        assert_non_null(strstr(error, "as UTF-8"));
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(config_rewrite(s, slice_make(damaged[i], lengths[i]), &out, error),
                         ST_INVALID);
        settings_unref(s);
    }
}

static void test_secret_is_not_repeated(void **state)
{
    struct settings *s = settings_new();
    char text[1024] = "password = ";
    memset(text + strlen(text), 'S', 600);
    assert_int_equal(load(s, text, NULL, NULL, NULL, NULL), ST_INVALID);
    assert_null(strstr(error, "SSS"));
    static char *const flags[][3] = {{"--passwrd=SSS"},        {"--password", "a", "SSS"},
                                     {"--cluster-secret=SSS"}, {"--passwrd SSS"},
                                     {"password=SSS"},         {"--port", "1 --password SSS"}};
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++) {
        assert_int_equal(load(s, NULL, NULL, flags[i][0], flags[i][1], flags[i][2]), ST_INVALID);
        assert_null(strstr(error, "SSS"));
    }
    settings_unref(s);
}

static void test_numbers(void **state)
{
    struct settings *s = settings_new();
    struct {
        const char *text;
        int64_t bytes; /* -1: refused */
    } rows[] = {
        {"1048576", 1 << 20},
        {"2mb", 2 << 20},
        {"2MB", 2 << 20},
        {"3m", 3000000},
        {"1gb", 1 << 30},
        {"", -1},
        {"mb", -1},
        {"1.5mb", 3 << 19},
        {"1048576.5", -1},
        {"1 mb", -1},
        {"-1", -1},
        {"9223372036854775808", -1},
        {"9223372036854775807tb", -1},
        {"1xb", -1},
        {"99999999999999999999999", -1},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        int st = set(s, "query-buffer-bytes", rows[i].text);
        assert_int_equal(st, rows[i].bytes < 0 ? ST_INVALID : 0);
        if (st == 0)
            assert_int_equal(s->query_buffer_bytes, rows[i].bytes);
    }
    assert_int_equal(set(s, "latency-monitor-threshold", "2s"), 0);
    assert_int_equal(s->latency_monitor_threshold, 2000);
    assert_int_equal(set(s, "slowlog-log-slower-than", "-1"), 0);
    assert_int_equal(set(s, "slowlog-log-slower-than", "-2"), ST_INVALID);
    settings_unref(s);
}

static void test_command_may_change_live_ones_only(void **state)
{
    struct settings *s = settings_new();
    assert_int_equal(set(s, "port", "1"), ST_DENIED);
    assert_string_equal(error, "can't set immutable config");
    assert_int_equal(s->port, 7400);
    assert_int_equal(set(s, "maxclients", "5"), 0);
    assert_int_equal(set(s, "protected-mode", "perhaps"), ST_INVALID);
    assert_string_equal(error, "argument must be 'yes' or 'no'");
    assert_int_equal(set(s, "slowlog-max-len", "x"), ST_INVALID);
    assert_string_equal(error, "argument couldn't be parsed into an integer");
    assert_int_equal(set(s, "timeout", "-1"), ST_INVALID);
    assert_string_equal(error, "argument must be between 0 and 2147483647 inclusive");
    assert_int_equal(set(s, "query-buffer-bytes", "x"), ST_INVALID);
    assert_string_equal(error, "argument must be a memory value");
    assert_int_equal(set(s, "maxmemory-policy", "x"), ST_INVALID);
    assert_non_null(strstr(error, "must be one of the following: noeviction, allkeys-lru, "));
    assert_int_equal(set(s, "save", ""), 0);
    assert_int_equal(set(s, "save", "60 1"), ST_INVALID);
    assert_int_equal(set(s, "client-output-buffer-limit", "normal 1 2"), ST_INVALID);
    assert_int_equal(set(s, "client-output-buffer-limit", "normal 1 2 3 nobody 1 2 3"), ST_INVALID);
    assert_int_equal(s->output_limits.of[CLIENT_NORMAL].hard_bytes, 1 << 30);
    settings_unref(s);
}

static void test_clone_is_independent(void **state)
{
    struct settings *s = settings_new();
    assert_int_equal(set(s, "password", "one"), 0);
    struct settings *clone = settings_clone(s);
    assert_int_equal(set(clone, "password", "two"), 0);
    assert_string_equal(s->password, "one");
    settings_unref(settings_ref(s));
    settings_unref(s);
    assert_string_equal(clone->password, "two");
    settings_unref(clone);
}

static void test_rewrite_keeps_lines_and_reads_back(void **state)
{
    struct settings *s = settings_new();
    const char *text = "# mine\nport = 7\n\nmaxclients = 3\n";
    BUFFER_AUTO struct buffer out = {0};
    assert_int_equal(load(s, text, NULL, NULL, NULL, NULL), 0);
    assert_int_equal(set(s, "maxclients", "4"), 0);
    assert_int_equal(set(s, "password", " a\"b\\\n"), 0);
    assert_int_equal(config_rewrite(s, slice_str(text), &out, error), 0);
    buffer_append_u8(&out, 0);
    assert_string_equal((char *)out.data, "# mine\nport = 7\n\nmax-clients = 4\n"
                                          "# Written by CONFIG REWRITE\n"
                                          "password = \" a\\\"b\\\\\\x0a\"\n");
    struct settings *again = settings_new();
    assert_int_equal(load(again, (char *)out.data, NULL, NULL, NULL, NULL), 0);
    assert_string_equal(again->password, " a\"b\\\n");
    assert_int_equal(again->max_clients, 4);
    settings_unref(again);
    settings_unref(s);
}

static void test_sizes(void **state)
{
    struct settings *s = settings_new();
    struct config_machine machine = {.memory_bytes = UINT64_C(8) << 30, .cores = 2};
    struct config_sizes sizes = config_sizes(s, &machine);
    assert_int_equal(sizes.table_bytes, 1 << 30);
    assert_int_equal(sizes.cache_bytes, UINT64_C(2) << 30);
    assert_int_equal(sizes.block_cache_bytes, 512 << 20);
    assert_int_equal(sizes.log_bytes_max, UINT64_C(2) << 30);
    assert_int_equal(sizes.shards, 1);
    machine.cores = 8;
    assert_int_equal(config_sizes(s, &machine).shards, 7);
    machine.cores = 256;
    assert_int_equal(config_sizes(s, &machine).shards, 64);
    machine.memory_bytes = 512 << 20;
    assert_int_equal(config_sizes(s, &machine).shards, 4);
    assert_int_equal(config_sizes(s, &machine).client_output_bytes, (512 << 20) / 6);
    s->shards = 64;
    assert_int_equal(config_sizes(s, &machine).table_bytes, 64 * (8 << 20));
    settings_unref(s);
}

static void test_sizes_share_maxmemory(void **state)
{
    struct settings *s = settings_new();
    struct config_machine machine = {.memory_bytes = UINT64_C(64) << 30, .cores = 32};
    s->maxmemory = 1 << 30;
    struct config_sizes sizes = config_sizes(s, &machine);
    uint64_t sum = sizes.table_bytes + sizes.cache_bytes + sizes.block_cache_bytes;
    assert_int_equal(sizes.shards, 8);
    assert_in_range(sum, 768 << 20, 896 << 20);
    assert_true(sizes.cache_bytes > sizes.table_bytes);

    s->cache_memory = 100 << 20; /* the others get what it leaves */
    sizes = config_sizes(s, &machine);
    assert_int_equal(sizes.cache_bytes, 100 << 20);
    assert_in_range(sizes.table_bytes + sizes.cache_bytes + sizes.block_cache_bytes, sum - 9,
                    sum + 9);
    assert_int_equal(sizes.maxmemory_needed, 0);

    s->cache_memory = 1 << 30;
    sizes = config_sizes(s, &machine);
    assert_true(sizes.maxmemory_needed > 1 << 30);
    s->maxmemory = (int64_t)sizes.maxmemory_needed;
    config_sizes_memory(s, &machine, &sizes);
    assert_int_equal(sizes.maxmemory_needed, 0);

    s->cache_memory = 0; /* a container's limit is lower */
    machine.memory_bytes = 256 << 20;
    sizes = config_sizes(s, &machine);
    assert_true(sizes.table_bytes + sizes.cache_bytes + sizes.block_cache_bytes < 200 << 20);
    settings_unref(s);
}

/* The cache can yield to requests, which take a quarter. The table and the block cache can't. */
static void test_sizes_leave_room_on_a_small_machine(void **state)
{
    struct settings *s = settings_new();
    for (uint64_t mib = 128; mib <= 1024; mib += 8) {
        struct config_machine machine = {.memory_bytes = mib << 20, .cores = 8};
        struct config_sizes sizes = config_sizes(s, &machine);
        uint64_t fixed = sizes.table_bytes + sizes.block_cache_bytes +
                         ((56 + 8 * sizes.shards) << 20) + machine.memory_bytes / 8;
        assert_true(fixed + sizes.cache_bytes <= machine.memory_bytes);
        assert_true(fixed + machine.memory_bytes / 4 <= machine.memory_bytes);
    }
    const struct config_machine container = {.memory_bytes = 256 << 20, .cores = 8};
    assert_int_equal(config_sizes(s, &container).cache_loan_bytes, 0);
    s->shards = 4;
    assert_int_equal(config_sizes(s, &container).cache_bytes, 64 << 20);
    assert_int_equal(config_sizes(s, &container).cache_loan_bytes, 16 << 20);
    settings_unref(s);
}

static void test_defaults_follow_the_machine(void **state)
{
    struct settings *s = settings_new();
    s->maxmemory = 256 << 20;
    shares_fit_settings(s, UINT64_C(2) << 30);
    assert_int_equal(s->peer_input_bytes_max, 16 << 20); /* only this one causes no refusal */
    assert_int_equal(s->peer_output_bytes_max, 32 << 20);
    assert_int_equal(s->pubsub_peer_bytes, 64 << 20);
    assert_int_equal(s->script_memory_max, 256 << 20);
    assert_int_equal(s->script_cache_bytes, 64 << 20);
    assert_int_equal(s->multi_bytes_max, 64 << 20);
    assert_int_equal(s->max_clients, 10000);

    assert_int_equal(
        config_set(s, CONFIG_INDEX_script_cache_bytes, slice_str("64mb"), FROM_FLAG, error), 0);
    shares_fit_settings(s, 256 << 20);
    assert_int_equal(s->peer_output_bytes_max, 16 << 20);
    assert_int_equal(s->pubsub_peer_bytes, 16 << 20);
    assert_int_equal(s->script_memory_max, 32 << 20);
    assert_int_equal(s->script_cache_bytes, 64 << 20);
    assert_int_equal(s->multi_bytes_max, 32 << 20);
    assert_int_equal(s->value_bytes_max, 16 << 20);
    assert_int_equal(s->max_clients, 4096);
    settings_unref(s);
}

static unsigned occurrences(const struct buffer *page, const char *before, const char *name,
                            const char *after)
{
    char text[CONFIG_NAME_BYTES_MAX + 8];
    size_t len = (size_t)snprintf(text, sizeof(text), "%s%s%s", before, name, after);
    unsigned count = 0;
    for (size_t at = 0; at + len <= page->len; at++)
        count += memcmp(page->data + at, text, len) == 0;
    return count;
}

static void test_documents_name_every_setting(void **state)
{
    BUFFER_AUTO struct buffer help = {0}, markdown = {0};
    config_help(&help);
    config_markdown(&markdown);
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        const char *name = config_name(i);
        if (occurrences(&help, "\n  --", name, "\n") + occurrences(&help, "\n  --", name, ",") != 1)
            fail_msg("%s must be in exactly one topic of config_doc.c", name);
        assert_int_equal(occurrences(&markdown, "`", name, "`"), 1);
    }
    assert_int_equal(occurrences(&markdown, "| 64mb | ", "16mb–1gb", " | restart |"), 1);
}

static void test_help_begins_with_a_dozen_settings(void **state)
{
    static const char start[] = "\nCommon settings:\n  --port\n";
    BUFFER_AUTO struct buffer help = {0};
    config_help(&help);
    assert_memory_equal(help.data, start, strlen(start));
    for (size_t at = 0, column = 0; at < help.len; at++) {
        column = help.data[at] == '\n' ? 0 : column + 1;
        assert_in_range(column, 0, 80);
    }
    const uint8_t *end = memmem(help.data, help.len, "\n\n", 2);
    assert_non_null(end);
    help.len = (size_t)(end - help.data);
    assert_int_equal(occurrences(&help, "\n  --", "", ""), 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_defaults_format_and_parse_back),
        cmocka_unit_test(test_names_are_unique),
        cmocka_unit_test(test_precedence),
        cmocka_unit_test(test_flags),
        cmocka_unit_test(test_flags_of_other_stores),
        cmocka_unit_test(test_likely_mistakes_keep_their_meaning_and_get_a_warning),
        cmocka_unit_test(test_password_hash),
        cmocka_unit_test(test_environment),
        cmocka_unit_test(test_file),
        cmocka_unit_test(test_file_as_saved),
        cmocka_unit_test(test_file_of_wide_characters),
        cmocka_unit_test(test_secret_is_not_repeated),
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_command_may_change_live_ones_only),
        cmocka_unit_test(test_clone_is_independent),
        cmocka_unit_test(test_rewrite_keeps_lines_and_reads_back),
        cmocka_unit_test(test_sizes),
        cmocka_unit_test(test_sizes_share_maxmemory),
        cmocka_unit_test(test_sizes_leave_room_on_a_small_machine),
        cmocka_unit_test(test_defaults_follow_the_machine),
        cmocka_unit_test(test_documents_name_every_setting),
        cmocka_unit_test(test_help_begins_with_a_dozen_settings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
