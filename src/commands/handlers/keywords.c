#include "handlers/keywords.h"

bool keywords_parse(struct call *c, int from, const struct keyword *table, unsigned banned,
                    void *ctx, int *at)
{
    for (int i = from; i < c->argc;) {
        const struct keyword *k = table;
        while (k->name != NULL &&
               ((banned & KEYWORD_BIT(k - table)) || !call_arg_is(c, i, k->name)))
            k++;
        if (k->name == NULL || i + k->values >= c->argc) {
            reply_syntax_error(c);
            return false;
        }
        if (k->take != NULL && !k->take(c, i + 1, ctx))
            return false;
        at[k - table] = i;
        banned |= k->rivals;
        i += 1 + k->values;
    }
    return true;
}
