/* The cursor of CHANGES is a reader's entire state. It names no node, and servers store nothing for
 * it. Clients get these bytes in base64url:
 *
 *   u8 format 1 | u32 history | u32 incarnation | u16 first partition | u16 partitions | u16 turn
 *   | u8 rests + 2 * skips | u8 enum history_filter | u32 length | key or prefix
 *   | partitions x (varint number | u32 crc) | u32 crc of all that
 *
 * A cursor is not secret and grants no rights. Forged positions are checked against the history's
 * CRCs. */
#pragma once

#include "call/history_read.h"

#define CHANGES_PREFIX_BYTES_MAX 1024 /* small, as the prefix is sent to each partition */

struct changes_cursor {
    uint32_t history;
    uint32_t incarnation; /* the one being read; a flush event advances it */
    uint16_t first, count;
    uint16_t turn; /* which of its partitions is served first */
    bool rests;    /* the last call read all available events */
    bool skips;    /* events of earlier incarnations may remain to be skipped */
    enum history_filter filter;
    struct buffer text;
    struct history_position *positions;
};

void changes_cursor_encode(struct buffer *out, const struct changes_cursor *cursor);
/* Returns false unless the text is a valid cursor for this partition count. The caller zeroes
 * `cursor` first, and frees it even on failure. */
bool changes_cursor_decode(struct slice text, unsigned partitions, struct changes_cursor *cursor);
void changes_cursor_free(struct changes_cursor *cursor);
