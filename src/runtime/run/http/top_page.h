/* /top.json: the reply of TOP. Each request runs the command in a session of its own on shard 0, so
 * rights, key patterns and the audit log apply as for any client. The HTTP thread never waits for
 * the shard. */
#pragma once

#include "net/http.h"

struct shard_thread;
struct top_page;
struct user;

struct top_page *top_page_create(struct shard_thread *thread);
/* Ends the sessions, and refuses later requests. Main thread, before the shard's thread stops. */
void top_page_close(struct top_page *page);
void top_page_free(struct top_page *page); /* after http_stop(); NULL is fine */

/* Runs on the HTTP thread. `user` is NULL for a viewer without a login. */
void top_page_ask(struct top_page *page, const struct user *user, const struct http_reader *reader,
                  struct http_answer *ret_answer);
