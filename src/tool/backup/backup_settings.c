#include "backup/backup_settings.h"

#include <string.h>
#include <strings.h>

#include "base/number.h"
#include "client/quote.h"
#include "client/retry.h"

static int tell_one(struct client *client, const struct backup_setting *s, FILE *out,
                    struct failure *failure)
{
    struct resp_reply now;
    int st =
        retry_read_words(client, failure, &now, 3, (const char *[]){"CLUSTER", "GET", s->name});
    if (st < 0)
        return st;
    bool known = now.type != RESP_REPLY_ERROR && now.data != NULL;
    bool same = known && slice_equal(resp_reply_text(&now), slice_str(s->value));
    if (!same)
        quote_fprintf(out, "setting %s: \"%s\" from the backup, in place of \"%s\"\n", s->name,
                      s->value, known ? (const char *)now.data : "?");
    resp_reply_free(&now);
    return 0;
}

int backup_settings_tell(struct client *client, const struct backup_target *t,
                         const struct backup_manifest *m, FILE *out, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < m->setting_count && st == 0; i++) {
        const struct backup_setting *s = &m->settings[i];
        if (t->clustered)
            st = tell_one(client, s, out, failure);
        else
            quote_fprintf(out, "setting %s: \"%s\" is left out, as the server is in no cluster\n",
                          s->name, s->value);
    }
    fflush(out);
    return st;
}

int backup_settings_put(struct client *client, const struct backup_target *t,
                        const struct backup_manifest *m, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < m->setting_count && t->clustered && st == 0; i++) {
        const struct backup_setting *s = &m->settings[i];
        struct resp_reply reply = {0};
        st = retry_call_words(client, failure, &reply, 4,
                              (const char *[]){"CLUSTER", "SET", s->name, s->value});
        if (client_error_is(&reply, "ERR") || client_error_is(&reply, "NOPERM"))
            quote_fprintf(stderr, "torc: WARNING: setting %s \"%s\" was not restored: %.*s\n",
                          s->name, s->value, (int)reply.len, (const char *)reply.data);
        else if (reply.type == RESP_REPLY_ERROR)
            st = failure_set(failure, ST_DENIED, "CLUSTER SET %s: %.*s", s->name, (int)reply.len,
                             (const char *)reply.data);
        resp_reply_free(&reply);
    }
    return st;
}
