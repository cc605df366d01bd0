#include "objstore/s3_token.h"

#include <ctype.h>

#include "file/text_file.h"

#define FILE_BYTES_MAX 20000 /* STS's limit on a token */

int s3_token_read(const char *kind, const char *path, struct failure *failure, struct buffer *out)
{
    struct buffer token = {0};
    char why[TEXT_WHY_BYTES] = "the file is empty";
    int st = text_file_read(path, FILE_BYTES_MAX, &token, why);
    while (token.len > 0 && isspace(token.data[token.len - 1]))
        token.len--;
    if (st < 0 || token.len == 0)
        st = failure_set(failure, ST_DENIED, "can't read the %s token %.300s: %s.%s", kind, path,
                         why, st == ST_INVALID ? " A token is one line of text." : "");
    else
        buffer_append_slice(out, buffer_slice(&token));
    buffer_wipe(&token);
    return st;
}
