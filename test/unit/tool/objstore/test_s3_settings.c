/* Which credentials and endpoint are chosen from the environment and files. Nothing is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "objstore/s3_address.h"
#include "objstore/s3_agent.h"

static char home[64], path[128];
static struct failure why;
static struct s3_settings s;

static void write_file(const char *name, const char *text)
{
    snprintf(path, sizeof(path), "%s/.aws/%s", home, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
}

static int make_home(void **state)
{
    clearenv();
    strcpy(home, "/tmp/torc-aws-XXXXXX");
    assert_non_null(mkdtemp(home));
    snprintf(path, sizeof(path), "%s/.aws", home);
    assert_int_equal(mkdir(path, 0700), 0);
    return setenv("HOME", home, 1);
}

static int remove_home(void **state)
{
    static const char *const names[] = {"/.aws/credentials", "/.aws/config", "/.aws/other", "/.aws",
                                        ""};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        snprintf(path, sizeof(path), "%s%s", home, names[i]);
        remove(path);
    }
    return 0;
}

static void test_environment(void **state)
{
    assert_int_equal(s3_settings_read(NULL, &why, &s), ST_DENIED);
    assert_non_null(strstr(why.text, "set AWS_ACCESS_KEY_ID"));
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), ST_DENIED);
    assert_non_null(strstr(why.text, "AWS_SECRET_ACCESS_KEY is not"));
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    write_file("credentials", "[default]\naws_access_key_id = other\naws_session_token = other\n");
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.keys.id, "id");
    assert_string_equal(s.keys.secret, "secret");
    assert_string_equal(s.keys.token, ""); /* the file's token belongs to other credentials */
    assert_string_equal(s.region, "us-east-1");
    assert_string_equal(s.endpoint, "");
    setenv("AWS_SESSION_TOKEN", "token", 1);
    setenv("AWS_DEFAULT_REGION", "eu-west-1", 1);
    setenv("AWS_ENDPOINT_URL", "http://a", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.keys.token, "token");
    assert_string_equal(s.region, "eu-west-1");
    assert_string_equal(s.endpoint, "http://a");
    setenv("AWS_REGION", "eu-west-2", 1);
    setenv("AWS_ENDPOINT_URL_S3", "http://b", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.region, "eu-west-2");
    assert_string_equal(s.endpoint, "http://b");
    assert_int_equal(s3_settings_read("http://c", &why, &s), 0);
    assert_string_equal(s.endpoint, "http://c");
    setenv("AWS_SECRET_ACCESS_KEY", "two\nlines", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), ST_INVALID);
    assert_null(strstr(why.text, "two"));
}

static void test_profiles(void **state)
{
    write_file("credentials",
               "# mine\n[default]\naws_access_key_id=one\naws_secret_access_key=1\n"
               "\n[work]\r\naws_access_key_id = two \r\naws_secret_access_key = 2==\r\n"
               "aws_session_token = t\r\n");
    write_file("config", "[default]\nregion = eu-north-1\n[profile work]\ns3 =\n  region = no\n"
                         "region = cn-north-1\nendpoint_url = http://x\n");
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.keys.id, "one");
    assert_string_equal(s.keys.secret, "1");
    assert_string_equal(s.region, "eu-north-1");
    setenv("AWS_PROFILE", "work", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.keys.id, "two");
    assert_string_equal(s.keys.secret, "2==");
    assert_string_equal(s.keys.token, "t");
    assert_string_equal(s.region, "cn-north-1");
    assert_string_equal(s.endpoint, "http://x");
    setenv("AWS_PROFILE", "gone", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), ST_NOTFOUND);
    assert_non_null(strstr(why.text, "no profile gone"));
    write_file("other", "[gone]\naws_access_key_id=three\naws_secret_access_key=3\n");
    setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_string_equal(s.keys.id, "three");
}

static void refused(int st, const char *words)
{
    assert_int_equal(s3_settings_read(NULL, &why, &s), st);
    if (strstr(why.text, words) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", why.text, words);
}

static void test_sources(void **state)
{
    write_file("config",
               "[default]\ncredential_process = get keys --for=me\nca_bundle = /my ca\n"
               "s3 =\n  multipart_threshold = 1\n  addressing_style = virtual\n"
               "[profile other]\ncredential_process = x\nsts =\n  addressing_style = path\n");
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_int_equal(s.source, S3_KEYS_OF_PROCESS);
    assert_string_equal(s.process, "get keys --for=me");
    assert_string_equal(s.ca_file, "/my ca");
    assert_string_equal(s.style, "virtual");
    setenv("AWS_PROFILE", "other", 1);
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "/token", 1);
    refused(ST_DENIED, "AWS_ROLE_ARN");
    setenv("AWS_ROLE_ARN", "role", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_int_equal(s.source, S3_KEYS_OF_IDENTITY);
    assert_string_equal(s.style, "auto");
    write_file("credentials", "[other]\naws_access_key_id=one\naws_secret_access_key=1\n");
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_int_equal(s.source, S3_KEYS_GIVEN);
    setenv("AWS_SSE_KMS_KEY_ID", "key", 1);
    refused(ST_INVALID, "needs AWS_SERVER_SIDE_ENCRYPTION");
    setenv("AWS_SERVER_SIDE_ENCRYPTION", "yes", 1);
    refused(ST_INVALID, "must be AES256");
    setenv("AWS_S3_ADDRESSING_STYLE", "host", 1);
    refused(ST_INVALID, "must be auto, path or virtual");
}

static void chosen(enum s3_source source)
{
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    assert_int_equal(s.source, source);
}

static void test_agent_comes_last(void **state)
{
    setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/token", 1);
    refused(ST_DENIED, "no keys for S3");
    setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/keys", 1);
    chosen(S3_KEYS_OF_AGENT);
    assert_false(s3_settings_unused_role(&s, &why));
    setenv("AWS_PROFILE", "work", 1);
    refused(ST_NOTFOUND, "no profile work");
    write_file("config", "[profile work]\nsso_role_name = Operator\n");
    chosen(S3_KEYS_OF_AGENT);
    assert_true(s3_settings_unused_role(&s, &why));
    assert_non_null(strstr(why.text, "keys from AWS_CONTAINER_CREDENTIALS_FULL_URI"));
    setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "not checked while unused", 1);
    write_file("config", "[profile work]\ncredential_process = x\n");
    chosen(S3_KEYS_OF_PROCESS);
    write_file("config", "[profile work]\nweb_identity_token_file = /token\nrole_arn = role\n");
    chosen(S3_KEYS_OF_IDENTITY);
    write_file("config", "[profile work]\naws_access_key_id=one\naws_secret_access_key=1\n");
    chosen(S3_KEYS_GIVEN);
}

/* These URLs are only parsed. Suites give torc no address but that of a mock on loopback. */
static void test_agent_urls(void **state)
{
    static const char *const good[] = {
        "http://127.0.0.1",
        "http://127.255.0.9:8080/a@b",
        "HTTP://LocalHost:80?role=a",
        "http://[::1]:80/",
        "http://169.254.170.2/v2/credentials/id",
        "http://169.254.170.23/v1/credentials",
        "http://[fd00:ec2::23]/v1/credentials",
        "http://[FD00:0EC2:0:0:0:0:0:23]/",
        "https://agent.example:8443/keys",
        "https://192.0.2.1",
        "https://[2001:db8::1]/",
    };
    static const char *const bad[] = {
        "",
        "127.0.0.1/keys",
        "ftp://127.0.0.1/",
        "http://",
        "https:///keys",
        "http://agent.example/",
        "http://192.0.2.1/",
        "http://0.0.0.0/",
        "http://169.254.169.254/",
        "http://169.254.170.230/",
        "http://[fd00:ec2::254]/",
        "http://[7f00::1]/",
        "http://[::1",
        "http://[::1].example/",
        "http://[::1%25eth0]/",
        "http://[127.0.0.1]/",
        "http://0127.0.0.1/",
        "http://127.0.0.1.example/",
        "http://127.0.0.1%2eexample/",
        "http://localhost.example/",
        "http://127.0.0.1@agent.example/",
        "http://localhost:80@agent.example/",
        "http://127.0.0.1\\@agent.example/",
        "http://127.0.0.1#@agent.example/",
        "https://user:secret@agent.example/",
    };
    for (size_t i = 0; i < ARRAY_SIZE(good); i++)
        if (!s3_agent_url_allowed(good[i]))
            fail_msg("%s is refused", good[i]);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        if (s3_agent_url_allowed(bad[i]))
            fail_msg("%s is allowed", bad[i]);
}

/* The config file is a symlink loop, which not even root can open. */
static void test_unreadable(void **state)
{
    snprintf(path, sizeof(path), "%s/.aws/config", home);
    assert_int_equal(symlink("config", path), 0);
    assert_true(s3_settings_read(NULL, &why, &s) < 0);
    assert_non_null(strstr(why.text, "can't read"));
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    assert_int_equal(s3_settings_read(NULL, &why, &s), 0);
    setenv("AWS_CONFIG_FILE", path, 1); /* an explicitly named file is not skipped */
    assert_true(s3_settings_read(NULL, &why, &s) < 0);
}

static void test_styles(void **state)
{
    static const char *const cases[][5] = {
        {"s3://bucket", "https://store.example:9000", "virtual", "bucket.store.example:9000", ""},
        {"s3://bucket", "https://bucket.store.example", "virtual", "bucket.store.example", ""},
        {"s3://bucket", "https://buckets.example", "virtual", "bucket.buckets.example", ""},
        {"s3://bucket", "https://bucket.example", "auto", "bucket.example", "/bucket"},
        {"s3://bucket", "http://127.0.0.1:9000", "virtual", "127.0.0.1:9000", "/bucket"},
        {"s3://bucket", "http://[::1]:9000", "virtual", "[::1]:9000", "/bucket"},
        {"s3://a_b", "https://store.example", "virtual", "store.example", "/a_b"},
        {"s3://bucket", "", "path", "s3.x.amazonaws.com", "/bucket"},
    };
    struct s3_address a;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct s3_settings settings = {.region = "x"};
        strcpy(settings.endpoint, cases[i][1]);
        strcpy(settings.style, cases[i][2]);
        assert_int_equal(s3_address_make(cases[i][0], &settings, &why, &a), 0);
        assert_string_equal(a.host, cases[i][3]);
        assert_string_equal(a.root, cases[i][4]);
    }
}

static void test_address_of_sts(void **state)
{
    char url[S3_URL_BYTES];
    struct s3_settings settings = {.region = "eu-west-1"};
    assert_int_equal(s3_address_of_sts(&settings, &why, url), 0);
    assert_string_equal(url, "https://sts.eu-west-1.amazonaws.com/");
    strcpy(settings.endpoint, "https://store.example");
    assert_int_equal(s3_address_of_sts(&settings, &why, url), ST_INVALID);
    strcpy(settings.sts_endpoint, "https://store.example/sts");
    assert_int_equal(s3_address_of_sts(&settings, &why, url), 0);
    assert_string_equal(url, "https://store.example/sts/");
}

static void test_addresses(void **state)
{
    static const struct {
        const char *where, *endpoint, *region, *origin, *host, *root, *prefix;
    } cases[] = {
        {"s3://bucket", "", "eu-west-1", "https://bucket.s3.eu-west-1.amazonaws.com",
         "bucket.s3.eu-west-1.amazonaws.com", "", ""},
        {"s3://bucket/", "", "cn-north-1", "https://bucket.s3.cn-north-1.amazonaws.com.cn",
         "bucket.s3.cn-north-1.amazonaws.com.cn", "", ""},
        {"s3://my.bucket/a/b//", "", "us-east-1", "https://s3.us-east-1.amazonaws.com",
         "s3.us-east-1.amazonaws.com", "/my.bucket", "a/b/"},
        {"s3://bucket/a b", "http://127.0.0.1:9000/", "x", "http://127.0.0.1:9000",
         "127.0.0.1:9000", "/bucket", "a b/"},
        {"s3://bucket/a", "https://host/storage/s3", "x", "https://host", "host",
         "/storage/s3/bucket", "a/"},
    };
    struct s3_address a;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct s3_settings settings = {0};
        strcpy(settings.endpoint, cases[i].endpoint);
        strcpy(settings.region, cases[i].region);
        assert_int_equal(s3_address_make(cases[i].where, &settings, &why, &a), 0);
        assert_string_equal(a.origin, cases[i].origin);
        assert_string_equal(a.host, cases[i].host);
        assert_string_equal(a.root, cases[i].root);
        assert_string_equal(a.prefix, cases[i].prefix);
    }
}

static void test_no_addresses(void **state)
{
    static const char *const places[] = {"s3://",
                                         "s3:///a",
                                         "s3://ab",
                                         "s3://a b c/x",
                                         "s3://u:secret@host/x",
                                         "s3://bucket:9000/x",
                                         "s3://.a./x",
                                         "s3://bucket/a\nb"};
    static const char *const endpoints[] = {"host:9000", "ftp://host",           "http://",
                                            "http:///a", "http://u:secret@host", "http://host?x=1"};
    struct s3_settings settings = {.region = "eu-west-1"};
    struct s3_address a;
    for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
        assert_int_equal(s3_address_make(places[i], &settings, &why, &a), ST_INVALID);
        assert_null(strstr(why.text, "secret"));
    }
    for (size_t i = 0; i < ARRAY_SIZE(endpoints); i++) {
        strcpy(settings.endpoint, endpoints[i]);
        assert_int_equal(s3_address_make("s3://bucket/x", &settings, &why, &a), ST_INVALID);
        assert_null(strstr(why.text, "secret"));
    }
    settings = (struct s3_settings){.region = "x.example.org/"};
    assert_int_equal(s3_address_make("s3://bucket/x", &settings, &why, &a), ST_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_environment, make_home, remove_home),
        cmocka_unit_test_setup_teardown(test_profiles, make_home, remove_home),
        cmocka_unit_test_setup_teardown(test_sources, make_home, remove_home),
        cmocka_unit_test_setup_teardown(test_unreadable, make_home, remove_home),
        cmocka_unit_test_setup_teardown(test_agent_comes_last, make_home, remove_home),
        cmocka_unit_test(test_agent_urls),
        cmocka_unit_test(test_styles),
        cmocka_unit_test(test_address_of_sts),
        cmocka_unit_test(test_addresses),
        cmocka_unit_test(test_no_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
