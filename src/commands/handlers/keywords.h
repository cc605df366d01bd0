/* Parses a command's options from a table. Options may come in any order, and may be repeated. The
 * leftmost wrong argument determines the error. */
#pragma once

#include "call/call.h"

#define KEYWORD_BIT(row) (1u << (row))

struct keyword {
    const char *name; /* NULL ends the table */
    int values;       /* the number of arguments after the name */
    unsigned rivals;  /* KEYWORD_BIT() of the rows that may not follow this one */
    /* Parses the values from argv[i] on. Returns false after an error reply. May be NULL. */
    bool (*take)(struct call *c, int i, void *ctx);
};

/* Parses argv[from] to the end. The rows in `banned` are syntax errors. at[row] receives the argv
 * index of the row's last occurrence, and stays as it is without one. Returns false after an error
 * reply. */
bool keywords_parse(struct call *c, int from, const struct keyword *table, unsigned banned,
                    void *ctx, int *at);
