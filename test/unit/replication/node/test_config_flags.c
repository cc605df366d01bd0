#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/config.h"

#define TLS "--tls-cert-file|c|--tls-ca-cert-file|ca|"

static char error[CONFIG_ERROR_BYTES];

/* A file's text is its path. */
static int read_file(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len)
{
    *ret_text = mem_strdup(path);
    *ret_len = strlen(path);
    return 0;
}

/* `|` separates the arguments. Returns NULL if they are refused. */
static struct settings *load(const char *line)
{
    MEM_AUTO char *text = mem_strdup(line);
    char *argv[16] = {"torcd"};
    int argc = 1;
    for (char *rest = text; rest != NULL;)
        argv[argc++] = strsep(&rest, "|");
    struct settings *s = settings_new();
    struct config_request request;
    if (config_load(s, argc, argv, NULL, read_file, &request, error) == 0)
        return s;
    settings_unref(s);
    return NULL;
}

static bool has(const struct buffer *notes, const char *text)
{
    return notes->len > 0 && memmem(notes->data, notes->len, text, strlen(text)) != NULL;
}

/* `note` is part of a warning, an ignored name or a user's line; NULL: there is no warning. */
static void expect(const char *line, const char *name, const char *value, const char *note)
{
    char found[CONFIG_VALUE_BYTES_MAX];
    struct settings *s = load(line);
    if (s == NULL) {
        fail_msg("%s: %s", line, error);
        return;
    }
    config_format(s, (unsigned)config_find(slice_str(name)), found);
    if (strcmp(found, value) != 0)
        fail_msg("%s: %s is '%s'", line, name, found);
    const struct config_notes *n = &s->notes;
    if (note == NULL ? n->warnings.len > 0
                     : !has(&n->warnings, note) && !has(&n->ignored, note) && !has(&n->users, note))
        fail_msg("%s: wrong notes", line);
    settings_unref(s);
}

static void test_only_both_directives_ask_for_no_persistence(void **state)
{
    static const struct {
        const char *line;
        bool memory_only;
    } rows[] = {
        {"--appendonly|no", false},
        {"--save|", false},
        {"--appendonly=no|--save|300 1", false},
        {"--save||--save 300 1|--appendonly no", false},
        {"--save|1|1|--appendonly|no|--maxmemory-policy|volatile-ttl", false},
        {"--appendonly|no|--maxmemory-policy|volatile-ttl|--persistence|yes", false},
        {"--appendonly|no|--maxmemory-policy|volatile-ttl|--join|h:1", false},
        {"-c|appendonly = no", false},
        {"-c|bind h\nappendonly no\nmaxmemory-policy allkeys-lru", false},
        {"-c|bind h\nsave \"\"\nappendonly no|--appendonly|yes", false},
        {"--save|1|1|--save||--appendonly|no", true},
        {"--save|--appendonly|no", true},
        {"--save|\"\"|--appendonly|no", true},
        {"--save ''|--appendonly no", true},
        {"-c|appendonly = no\nsave = \"\"", true},
        {"-c|bind h\nsave \"\"|--appendonly|no", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct settings *s = load(rows[i].line);
        if (s == NULL || !s->persistence || s->notes.memory_only != rows[i].memory_only)
            fail_msg("%s: %s", rows[i].line, s == NULL ? error : "wrong result");
        settings_unref(s);
    }
}

static void test_secrets_are_overwritten(void **state)
{
    static const char *const rows[][2] = {
        {"--password|-ab|--port|1", "--password|***|--port|1"},
        {"-requirepass=ab|-port=1", "-requirepass=**|-port=1"},
        {"--cluster_secret ab|server", "--cluster_secret **|server"},
        {"--masterauth|ab|--tls-key-file-pass|c", "--masterauth|**|--tls-key-file-pass|*"},
        {"--user|a|>b|-get|--zone|z", "--user|*|**|****|--zone|z"},
        {"--rename-command|KEYS|ab|-zone|z", "--rename-command|****|**|-zone|z"},
        {"--cluster-secret-file|f|--password", "--cluster-secret-file|f|--password"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        MEM_AUTO char *text = mem_strdup(rows[i][0]);
        char *argv[16] = {"torcd"};
        int argc = 1;
        for (char *rest = text; rest != NULL;)
            argv[argc++] = strsep(&rest, "|");
        config_flags_hide(argc, argv);
        for (int at = 2; at < argc; at++)
            argv[at][-1] = '|';
        assert_string_equal(text, rows[i][1]);
    }
}

static void test_directives_are_flags(void **state)
{
    expect("--maxmemory-samples|5|-port|1", "port", "1", "maxmemory-samples");
    expect("--oom-score-adj-values|0|-200|800|--masterauth|-x", "port", "7400", "masterauth");
    expect("--unixsocket|/s", "port", "7400", NULL);
    expect("--databases|1", "databases", "16", "databases");
    expect("--databases|32", "databases", "16", "KEYSPACE CREATE");
    expect("--maxmemory 1kb", "maxmemory", "1024", NULL);
    expect("--requirepass 'a =b'", "password", "a =b", NULL);
    expect("--bind|*|-::*", "address", "* -::", NULL);
    expect("--bind|* -::*", "address", "* -::", NULL);
    expect("--client-output-buffer-limit|pubsub|1|1|1|--port|1", "port", "1", NULL);
    expect("--replica-announce-ip|h", "advertise-host", "h", NULL);
    expect("--lua-time-limit|0", "script-time-max", "60000", "at most");
    expect("--maxmemory-policy|allkeys-lrm", "maxmemory-policy", "allkeys-lru", "nearest");
    expect("--user|a|>x y|-config|--port|1", "port", "1", "user \"a\" \">x y\" \"-config\"");
    expect("--tls-auth-clients|yes|--tls-ca-cert-dir|d", "tls", "off", "TLS is off");
    expect(TLS "--tls-port|1|--port|0", "port", "1", NULL);
    expect(TLS "--tls-port|1|--port|0", "tls-auth-clients", "yes", NULL);
    expect(TLS "-c|tls = off|--tls-port|1|--port|0", "tls", "required", NULL);
    expect(TLS "-c|tls = optional|--tls-port|1|--port|0", "tls", "required", NULL);
    expect(TLS "-c|tls = required|--tls-port|1|--port|1", "tls", "required", NULL);
    expect(TLS "--tls-port|1|--port|0|--unixsocket|/s", "port", "1", NULL);
    expect(TLS "--tls-replication|yes", "peer-tls", "required", NULL);
}

static void test_settings_keep_their_meaning(void **state)
{
    expect("--io-threads|4", "io-threads", "4", NULL);
    expect("--port|0", "port", "0", NULL);
    expect("--dir|/d|--logfile|l", "log-file", "l", NULL);
    expect("--password=a 'b", "password", "a 'b", NULL);
    expect("-c|bind h|--appendonly|-password|p", "password", "p", NULL);
    expect("-cluster-enabled|-join|h:1", "join", "h:1", NULL);
    expect("--rename-command|KEYS|server", "disabled-commands", "KEYS", "rename-command");
    expect("--bind|h:1|server", "address", "h", NULL);
}

static void test_refusals(void **state)
{
    static const char *const rows[][2] = {
        {"--requirpass SSS", "did you mean"},
        {"--requirepass 'SSS", "bad quoting"},
        {"--requirepass \"a\\x00SSS\"", "bad quoting"},
        {"--requirepass a SSS", "Quote a password"},
        {"--appendonly|maybe", "bad value"},
        {"--appendonly|no|--maxmemory-policy|allkeys-lru", "--no-persistence"},
        {"--databases|0", "bad value"},
        {"--address|h:70000", "bad value"},
        {"--daemonize|no|redis.conf", "expected a flag"},
        {"--replicaof h 1", "follows no other server"},
        {"--rename-command|KEYS", "two words"},
        {"--user", "needs a name"},
        {"--user|torc|--port|1", "ACL rules"},
        {"--join|h|7001", "expected a flag"},
        {"--address|h|7001", "expected a flag"},
        {"--port|0|--unixsocket|/s|--join|h:1", "choose a port"},
        {"--port|0|--unixsocket|/s|--expect|1", "choose a port"},
        {"--unixsocket", "needs a value"},
        {"--unixsocketperm|778", "octal"},
        {"--unixsocketperm|1777", "octal"},
        {"-c|port 0\nunixsocket /s\nunixsocketperm rw", "octal"},
        {TLS "--tls-port|1", "there is no tls-port"},
        {TLS "--tls-key-file-pass|SSS|--tls|required", "openssl pkey"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (load(rows[i][0]) != NULL || strstr(error, rows[i][1]) == NULL ||
            strstr(error, "SSS") != NULL)
            fail_msg("%s: %s", rows[i][0], error);
}

static void test_when_port_0_opens_no_port(void **state)
{
    static const struct {
        const char *line;
        bool no_tcp;
    } rows[] = {
        {"--port|0", false},
        {"--unixsocket|/s", false},
        {"--port|0|--unixsocket|/s", true},
        {"-c|port = 0\nunixsocket = /s", true},
        {"-c|port 0\nunixsocket /s", true},
        {"-c|port 0|--unixsocket|/s", true},
        {"-c|port 0\nunixsocket /s|--port|1", false},
        {"-c|port 0|--port|0", false},
        {"-c|unixsocket /s|--port|0", true},
        {"-c|unixsocket /s\nport = 0", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct settings *s = load(rows[i].line);
        if (s == NULL || s->notes.no_tcp != rows[i].no_tcp)
            fail_msg("%s", rows[i].line);
        settings_unref(s);
    }
}

static void test_socket_of_a_redis_conf_with_a_port(void **state)
{
    expect("-c|bind ::1\nunixsocket s\nunixsocketperm 0770\ndir /d", "unixsocket", "/d/s", NULL);
    expect("-c|bind ::1\ndir /d|--unixsocket|s", "unixsocket", "s", NULL);
    assert_null(load("-c|unixsocket /s # comment"));
    assert_null(load("-c|unixsocket /s\nunixsocketperm 999"));
    assert_null(load("-c|unixsocket /s|--unixsocketperm"));
    expect("-c|unixsocket /s\nunixsocketgroup web", "unixsocket", "/s", "setgid");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_both_directives_ask_for_no_persistence),
        cmocka_unit_test(test_secrets_are_overwritten),
        cmocka_unit_test(test_directives_are_flags),
        cmocka_unit_test(test_settings_keep_their_meaning),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_when_port_0_opens_no_port),
        cmocka_unit_test(test_socket_of_a_redis_conf_with_a_port),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
