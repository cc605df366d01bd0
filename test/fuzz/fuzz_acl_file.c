/* Fuzzes ACL files. Parsing never crashes, and ACL SAVE's output parses to the same users. */
#include "acl/users_file.h"
#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[CONFIG_ERROR_BYTES];
    BUFFER_AUTO struct buffer text = {0};
    struct users *users, *again;
    if (users_file_parse("users.acl", slice_make(data, size), NULL, &users, error) < 0)
        return 0;
    users_file_text(users, &text);
    CHECK(users_file_parse("users.acl", buffer_slice(&text), NULL, &again, error) == 0);
    CHECK(again->count == users->count);
    for (unsigned i = 0; i < users->count; i++)
        CHECK(user_equal(users->of[i], again->of[i]));
    users_unref(again);
    users_unref(users);
    return 0;
}
