/* Records of a text file, one after the other, with the line each starts on and the offset behind
 * it: what a resumed import goes on from.
 *
 * All of a file's bytes become UTF-8 here (transfer/encoding.h), and its lines become records
 * (transfer/records.h); nothing behind this looks for marks, code pages or line ends. Reads only
 * forward, in portions; holds one record, of record_bytes_max at most. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "client/entry.h"
#include "client/failure.h"
#include "transfer/records.h"

#define INPUT_RECORD_BYTES_MAX    ((size_t)512 << 20) /* unless input_limit() says less */
#define INPUT_BEGINNING_BYTES_MAX ((size_t)1 << 20)
#define INPUT_CHECKED_BYTES_MAX \
    ((uint64_t)1 << 30) /* by input_check(), before anything is stored */

struct input;

/* "-" is the standard input. `encoding`: as iconv(3) has it; NULL: what a byte-order mark says,
 * else UTF-8; "bytes": as it is, whatever it holds. */
int input_open(const char *path, const char *encoding, struct failure *failure,
               struct input **ret_input);
void input_close(struct input *input);

/* The size of a regular file, else 0. */
uint64_t input_bytes(const struct input *input);
/* Something that changes when the file is written to; 0 for what is no regular file. */
int64_t input_changed_ms(const struct input *input);
/* How many of its bytes were read up to this place, more or less. */
uint64_t input_progress(const struct input *input, struct input_place place);

/* The text from the next record on, without taking it: INPUT_BEGINNING_BYTES_MAX of it, or all, or
 * what a pipe holds at the moment, a line at least. Valid until the next call. */
int input_beginning(struct input *input, struct failure *failure, struct slice *ret_text);
bool input_is_whole(const struct input *input); /* all of the file is in what that showed */
/* Looks through the file, as far as that is quick, for bytes that are no text of its encoding:
 * ST_INVALID. Of a pipe, through its beginning. */
int input_check(struct input *input, struct failure *failure);
/* Returns ST_INVALID if `start`, a part of the first line, has a NUL and nothing names the
 * encoding. Later NULs are data. input_check() checks the whole first line. */
int input_check_start(const struct input *input, struct slice start, struct failure *failure);

/* How the text is cut into records, by the fields of *records that say it but `cr`, which the text
 * shows. Lines, unless this is called, right after opening. */
int input_set_records(struct input *input, const struct records *records, struct failure *failure);
/* `json`: an escape like \u0000 counts as one byte. */
void input_limit(struct input *input, size_t record_bytes_max, bool json);

/* The next record with its line end, valid until the next call; *ret_line is where it starts.
 * ST_CLOSED at the end. ST_LIMIT for a record that is too long: it was passed over, *ret_line is
 * set, and the next call goes on behind it. */
int input_next(struct input *input, struct failure *failure, struct slice *ret_record,
               uint64_t *ret_line);
/* Instead of records: the next bytes as they come, valid until the next call. There may be none;
 * ST_CLOSED at the end. */
int input_take_bytes(struct input *input, struct failure *failure, struct slice *ret_bytes);
struct input_place input_place(const struct input *input); /* behind the last record */
int input_seek(struct input *input, struct input_place place, struct failure *failure);
