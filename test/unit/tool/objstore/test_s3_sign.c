/* Reference signatures: the examples of Amazon's S3 API Reference ("Signature Calculations for the
 * Authorization Header: Transferring Payload in a Single Chunk"), and botocore's signatures of
 * typical backup requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "objstore/s3_sign.h"

#define EMPTY "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

static void check(const struct s3_request *r, const char *key_id, const char *secret,
                  const char *region, const char *want)
{
    BUFFER_AUTO struct buffer value = {0};
    s3_sign(r, key_id, secret, region, &value);
    buffer_append_u8(&value, '\0');
    const char *signature = strstr((char *)value.data, ", Signature=");
    assert_non_null(signature);
    assert_string_equal(signature + strlen(", Signature="), want);
}

static void test_of_amazon(void **state)
{
    static const char key_id[] = "AKIAIOSFODNN7EXAMPLE";
    static const char secret[] = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
    static const char time[] = "20130524T000000Z", host[] = "examplebucket.s3.amazonaws.com";
    char hash[S3_HASH_CHARS + 1];
    const struct s3_header get[] = {{"host", host},
                                    {"range", "bytes=0-9"},
                                    {"x-amz-content-sha256", EMPTY},
                                    {"x-amz-date", time}};
    check(&(struct s3_request){"GET", "/test.txt", "", get, 4, EMPTY, time}, key_id, secret,
          "us-east-1", "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    s3_hash(slice_str("Welcome to Amazon S3."), hash);
    const struct s3_header put[] = {{"date", "Fri, 24 May 2013 00:00:00 GMT"},
                                    {"host", host},
                                    {"x-amz-content-sha256", hash},
                                    {"x-amz-date", time},
                                    {"x-amz-storage-class", "REDUCED_REDUNDANCY"}};
    check(&(struct s3_request){"PUT", "/test%24file.text", "", put, 5, hash, time}, key_id, secret,
          "us-east-1", "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
    const struct s3_header list[] = {
        {"host", host}, {"x-amz-content-sha256", EMPTY}, {"x-amz-date", time}};
    check(&(struct s3_request){"GET", "/", "max-keys=2&prefix=J", list, 3, EMPTY, time}, key_id,
          secret, "us-east-1", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

static void test_of_botocore(void **state)
{
    static const char key_id[] = "AKIDEXAMPLE", time[] = "20261220T113000Z";
    static const char secret[] = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
    BUFFER_AUTO struct buffer path = {0};
    BUFFER_AUTO struct buffer query = {0};
    char hash[S3_HASH_CHARS + 1];
    buffer_append_str(&path, "/bucket/");
    s3_encode(slice_str("a b+c/\xc3\xbc&=~*'()@$,:;!%/pages/ab/x"), true, &path);
    buffer_append_u8(&path, '\0');
    s3_hash(slice_str("rows"), hash);
    const struct s3_header put[] = {
        {"host", "127.0.0.1:9000"}, {"x-amz-content-sha256", hash}, {"x-amz-date", time}};
    check(&(struct s3_request){"PUT", (char *)path.data, "", put, 3, hash, time}, key_id, secret,
          "eu-west-1", "28da3aa74d5d037c41a03b385b241917f6983043306931f5c8de8ae43e321fd8");

    buffer_append_str(&query, "continuation-token=");
    s3_encode(slice_str("1/+a=="), false, &query);
    buffer_append_str(&query, "&list-type=2&prefix=");
    s3_encode(slice_str("a b/backups/"), false, &query);
    buffer_append_u8(&query, '\0');
    const struct s3_header list[] = {{"host", "bucket.s3.eu-west-1.amazonaws.com"},
                                     {"x-amz-content-sha256", EMPTY},
                                     {"x-amz-date", time},
                                     {"x-amz-security-token", "a/session+token=="}};
    check(&(struct s3_request){"GET", "/", (char *)query.data, list, 4, EMPTY, time}, key_id,
          secret, "eu-west-1", "872b61db003374a85e29bc2ac376e388687e4a4392557d2901eebf9d8f4c8bb7");
}

static void test_encode(void **state)
{
    BUFFER_AUTO struct buffer text = {0};
    s3_encode(slice_str("aZ09-._~/ +%\x7f\xff"), false, &text);
    assert_true(slice_equal(buffer_slice(&text), slice_str("aZ09-._~%2F%20%2B%25%7F%FF")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_of_amazon),
        cmocka_unit_test(test_of_botocore),
        cmocka_unit_test(test_encode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
