#include "transfer/encoding.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/text.h"

#define ROOM_BYTES 64 /* output space for the characters that iconv holds back */
#define KEPT_BYTES 16 /* longer than any character of any encoding */

struct decoder {
    iconv_t iconv;
    char *name;
    uint8_t kept[KEPT_BYTES];
    size_t kept_bytes;
};

int decoder_create(const char *encoding, struct failure *failure, struct decoder **ret_decoder)
{
    iconv_t handle = iconv_open("UTF-8", encoding);
    if (handle == (iconv_t)-1) /* NOLINT: as iconv_open(3) says it */
        return failure_set(
            failure, ST_INVALID,
            "the encoding \"%s\" is not known here; `iconv -l` lists those that are.", encoding);
    struct decoder *d = mem_zalloc(sizeof(*d));
    d->iconv = handle;
    d->name = mem_strdup(encoding);
    *ret_decoder = d;
    return 0;
}

void decoder_free(struct decoder *d)
{
    if (d == NULL)
        return;
    iconv_close(d->iconv);
    free(d->name);
    free(d);
}

static int refuse(const struct decoder *d, const uint8_t *at, struct failure *failure)
{
    return failure_set(failure, ST_INVALID, "the byte 0x%02x stands for nothing in %s", *at,
                       d->name);
}

/* Converts what it can; *in becomes the rest. 0, or ST_INVALID. */
static int convert(struct decoder *d, struct slice *in, struct buffer *out, struct failure *failure)
{
    return text_convert(d->iconv, in, out) < 0 ? refuse(d, in->data, failure) : 0;
}

int decoder_feed(struct decoder *d, struct slice in, bool last, struct buffer *out,
                 struct failure *failure)
{
    while (d->kept_bytes > 0 && in.len > 0) { /* byte by byte, until the character is whole */
        if (d->kept_bytes == KEPT_BYTES)
            return refuse(d, d->kept, failure);
        d->kept[d->kept_bytes++] = in.data[0];
        in = slice_make(in.data + 1, in.len - 1);
        struct slice kept = slice_make(d->kept, d->kept_bytes);
        int st = convert(d, &kept, out, failure);
        if (st < 0)
            return st;
        memmove(d->kept, kept.data, kept.len);
        d->kept_bytes = kept.len;
    }
    int st = convert(d, &in, out, failure);
    if (st < 0)
        return st;
    if (in.len > 0) {
        if (in.len > KEPT_BYTES)
            return refuse(d, in.data, failure);
        memcpy(d->kept, in.data, in.len);
        d->kept_bytes = in.len;
    }
    if (last && d->kept_bytes > 0)
        return failure_set(failure, ST_INVALID, "the last character is cut off (%s)", d->name);
    if (!last)
        return 0;
    char *to = (char *)buffer_reserve(out, ROOM_BYTES); /* flush iconv's pending characters */
    size_t room = ROOM_BYTES;
    iconv(d->iconv, NULL, NULL, &to, &room);
    out->len += ROOM_BYTES - room;
    return 0;
}
