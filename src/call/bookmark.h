/* Lets a read that only counts go on where its last run met a cold tree node, so that its
 * collections need not fit in the cache.
 *
 * A bookmark is named by the command's arguments, and the heads and stamps of all its keys. Every
 * change of a collection puts its head. So after any change no bookmark is found, and the command
 * starts over. Bookmarks belong to the shard, which keeps the latest ones (types/draft_pool.h). */
#pragma once

#include "call/call.h"
#include "types/draft_pool.h"

/* Call with all keys open. *ret_mark is the start unless this returns true. Only a command that
 * stands alone, with several keys and large collections, gets bookmarks. */
bool call_bookmark_find(struct call *c, struct bookmark *ret_mark);
/* How many tree nodes a run that has found a bookmark should request at most. */
uint64_t call_bookmark_nodes_max(const struct call *c);
/* Call when the run gets beyond the bookmark that it has found: the command no longer needs the
 * rows of its earlier runs. */
void call_bookmark_passed(struct call *c);
/* Stores the mark, if the run has met a cold node. */
void call_bookmark_keep(struct call *c, const struct bookmark *mark);
