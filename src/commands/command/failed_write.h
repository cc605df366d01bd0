/* Which commands of a session were sent before its client could know that a write has failed. A
 * cluster refuses the pushes among them (route/push_order.h).
 *
 * These are the commands that had arrived when the write's reply was handed to the host, including
 * those in the socket or the backlog. The parser gets input only after all complete commands have
 * run. So no command needs a position: reads stop at the last such byte, and the next one ends the
 * state.
 *
 * Not guaranteed: with TLS the host knows only an upper bound of its unread bytes. If its input
 * never runs empty, a few later commands count too. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct session;

struct failed_write {
    bool precedes;         /* the commands that the session has now are such commands */
    bool reply_left;       /* until then all input counts */
    uint64_t reply_end;    /* offset in the session's output */
    uint64_t unread_bytes; /* of the input that had arrived when the reply left */
};

void failed_write_note(struct session *s); /* its reply is the last one that was written */

/* For session.c, while `precedes` is set. */
void failed_write_output(struct session *s, const struct iovec *iov, int count);
size_t failed_write_read_max(const struct session *s);
void failed_write_received(struct session *s, size_t bytes);
