/* Error replies by their first word, as INFO errorstats has them. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "wire/reply.h"

struct call;

#define ERRORS_NAMED_MAX     63 /* words that are told apart; the others count as ERR */
#define ERROR_WORD_BYTES_MAX 23

struct error_counts {
    struct {
        char word[ERROR_WORD_BYTES_MAX + 1];
        uint64_t count;
    } of[ERRORS_NAMED_MAX + 1]; /* the first one is ERR's */
    unsigned words;
};

/* text: what was replied, without its `-`. */
void errors_count(struct error_counts *e, struct slice text);
void errors_merge(struct error_counts *to, const struct error_counts *from);
/* The error that was replied behind the mark. */
struct slice errors_said(const struct reply *r, struct reply_mark mark);
/* Lines of all shards, which are held. */
void errors_write(struct call *c, struct buffer *out);
