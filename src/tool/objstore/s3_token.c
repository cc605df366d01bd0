#include "objstore/s3_token.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define FILE_BYTES_MAX 20000 /* STS's limit on a token */

int s3_token_read(const char *kind, const char *path, struct failure *failure, struct buffer *out)
{
    uint8_t token[FILE_BYTES_MAX + 1];
    FILE *file = fopen(path, "re");
    size_t bytes = file != NULL ? fread(token, 1, sizeof(token), file) : 0, len = bytes;
    int st = 0;
    if (file == NULL || ferror(file))
        st = failure_set(failure, ST_DENIED, "can't read the %s token %.300s: %s.", kind, path,
                         strerror(errno));
    if (file != NULL)
        fclose(file);
    while (len > 0 && isspace(token[len - 1]))
        len--;
    if (st == 0 && (len == 0 || bytes > FILE_BYTES_MAX))
        st = failure_set(failure, ST_DENIED,
                         "the %s token %.300s is empty, or longer than %d bytes.", kind, path,
                         FILE_BYTES_MAX);
    if (st == 0)
        buffer_append(out, token, len);
    explicit_bzero(token, sizeof(token));
    return st;
}

void s3_token_wipe(struct buffer *b)
{
    if (b->len > 0)
        explicit_bzero(b->data, b->len);
    buffer_free(b);
}
