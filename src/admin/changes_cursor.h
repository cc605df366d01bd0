/* The cursor of CHANGES: all that a reader is. It names no node, and servers keep nothing of it.
 * Clients get these bytes in base64url:
 *
 *   u8 format 1 | u32 history | u32 incarnation | u16 first partition | u16 partitions | u16 turn
 *   | u8 rests + 2 * skips | u8 enum history_filter | u32 length | key or prefix
 *   | partitions x (varint number | u32 crc) | u32 crc of all that
 *
 * It is no secret and gives no rights. A forged one meets the CRCs of the history. */
#pragma once

#include "call/history_read.h"

#define CHANGES_PREFIX_BYTES_MAX 1024 /* it travels to each partition */

struct changes_cursor {
    uint32_t history;
    uint32_t incarnation; /* that the reader is in; a flush event moves it on */
    uint16_t first, count;
    uint16_t turn; /* which of its partitions is served first */
    bool rests;    /* the last call has read all there was */
    bool skips;    /* it may still meet events of earlier incarnations */
    enum history_filter filter;
    struct buffer text;
    struct history_position *positions;
};

void changes_cursor_encode(struct buffer *out, const struct changes_cursor *cursor);
/* false: the text is no cursor of a node with so many partitions. The cursor is zeroed before, and
 * is to be freed in both cases. */
bool changes_cursor_decode(struct slice text, unsigned partitions, struct changes_cursor *cursor);
void changes_cursor_free(struct changes_cursor *cursor);
