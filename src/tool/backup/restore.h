/* torc restore SNAPSHOT_DIR DATA_DIR: makes a data directory out of a snapshot, with no server
 * running on it.
 *
 *   snapshot/torc.identity   marks the directory as complete; copied
 *   snapshot/log/...         copied: the server goes on writing in them
 *   snapshot/rocks/N.sst     never written again: linked where the file system can, else copied
 *   snapshot/rocks/N.blob    the same
 *   snapshot/rocks/...       all others are copied
 *
 * A new DATA_DIR is made as DATA_DIR.tmp and synced, then renamed: it is complete or not there.
 * One that exists may be a mount point, so it is filled from within, and keeps its mode and owner:
 *
 *   1. the snapshot is copied to DATA_DIR/torc.restoring/part, which is then renamed to whole;
 *   2. its entries are moved up, the identity last. Until then torcd refuses the directory.
 *
 * DATA_DIR must hold nothing but lost+found, or what a killed restore has left, which is removed.
 * The snapshot is not changed. A damaged table file is refused
 * (backup/restore_verify.h); damage in other files is found by the server when it starts. */
#pragma once

#include <limits.h>

#include "base/buffer.h"
#include "client/args.h"

#define RESTORE_IDENTITY "torc.identity"

struct restore_totals {
    uint64_t files, linked, bytes;
};

/* torcd: the program that checks table files; NULL: only their ends are checked. */
int restore_copy(const char *snapshot, const char *data_dir, const char *torcd,
                 struct restore_totals *ret_totals, struct failure *failure);

/* The server that belongs to this program: the one beside it, else the one on the PATH. */
bool restore_find_torcd(char path[PATH_MAX]);

/* How to start a server on the restored directory: a command that can be pasted. A node of a
 * cluster is not taken back as the member it was; it begins a cluster of its own. */
void restore_append_advice(const char *data_dir, struct buffer *out);
/* A word as shells read it, in quotes where it needs them. */
void restore_append_word(const char *word, struct buffer *out);

/* Returns the exit code. */
int restore_run(const struct args *args);
