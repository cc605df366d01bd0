#include "cluster/state/cluster_setting.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/number.h"
#include "base/status.h"
#include "base/utf8.h"
#include "node/event_classes.h"

enum kind { NUMBER, DURATION, TIMEOUT, BYTES, SWITCH, EVENTS, TEXT };

static const struct {
    const char *name;
    enum kind kind;
    uint64_t by_default, min, max;
} table[CLUSTER_SETTING_COUNT] = {
#define X(NAME, name, kind, by_default, min, max, about) {name, kind, by_default, min, max},
    CLUSTER_SETTING_TABLE(X)
#undef X
};

int cluster_setting_find(struct slice name)
{
    for (unsigned i = 0; i < CLUSTER_SETTING_COUNT; i++) {
        if (strlen(table[i].name) == name.len &&
            strncasecmp(table[i].name, (const char *)name.data, name.len) == 0)
            return (int)i;
    }
    return -1;
}

const char *cluster_setting_name(enum cluster_setting_id id)
{
    return table[id].name;
}

static int parse_switch(struct slice text, uint64_t *ret_value)
{
    bool on = slice_is_word(text, "yes");
    if (!on && !slice_is_word(text, "no"))
        return ST_INVALID;
    *ret_value = on;
    return 0;
}

static int parse_events(struct slice text, uint64_t *ret_value)
{
    uint32_t classes;
    int st = event_classes_parse(text, &classes);
    if (st == 0)
        *ret_value = classes;
    return st;
}

static int parse_text(struct slice text, uint64_t *ret_length)
{
    for (size_t i = 0; i < text.len; i++) {
        bool c1 = i > 0 && text.data[i - 1] == 0xc2 && text.data[i] < 0xa0;
        if (text.data[i] < ' ' || text.data[i] == 0x7f || c1)
            return ST_INVALID;
    }
    if (utf8_valid_bytes(text) != text.len)
        return ST_INVALID;
    *ret_length = text.len;
    return 0;
}

int cluster_setting_parse(enum cluster_setting_id id, struct slice text, uint64_t *ret_value)
{
    uint64_t value = 0;
    int st = table[id].kind == NUMBER   ? number_parse_u64(text, &value)
             : table[id].kind == BYTES  ? number_parse_bytes(text, &value)
             : table[id].kind == SWITCH ? parse_switch(text, &value)
             : table[id].kind == EVENTS ? parse_events(text, &value)
             : table[id].kind == TEXT   ? parse_text(text, &value)
                                        : number_parse_duration(text, 0, &value);
    if (st < 0)
        return st;
    bool off = table[id].kind != NUMBER && table[id].kind != TIMEOUT && value == 0;
    if (!off && (value < table[id].min || value > table[id].max))
        return ST_RANGE;
    *ret_value = value;
    return 0;
}

void cluster_setting_allowed(enum cluster_setting_id id, char *to, size_t bytes)
{
    if (table[id].kind == NUMBER)
        snprintf(to, bytes, "a number between %" PRIu64 " and %" PRIu64, table[id].min,
                 table[id].max);
    else if (table[id].kind == SWITCH)
        snprintf(to, bytes, "yes or no");
    else if (table[id].kind == EVENTS)
        snprintf(to, bytes, "letters of " EVENT_CLASSES_LETTERS ", or empty");
    else if (table[id].kind == TEXT)
        snprintf(to, bytes, "printable UTF-8 of at most %" PRIu64 " bytes", table[id].max);
    else if (table[id].kind == TIMEOUT)
        snprintf(to, bytes, "a duration like 2s between %" PRIu64 "ms and %" PRIu64 "s",
                 table[id].min, table[id].max / 1000);
    else if (table[id].kind == BYTES)
        snprintf(to, bytes, "0, or bytes like 64mb between %" PRIu64 "kb and %" PRIu64 "gb",
                 table[id].min >> 10, table[id].max >> 30);
    else
        snprintf(to, bytes, "0, or a duration like 10m between %" PRIu64 "s and %" PRIu64 "s",
                 table[id].min / 1000, table[id].max / 1000);
}

void cluster_setting_format(enum cluster_setting_id id, uint64_t value, char to[32])
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    unsigned i = 0;
    while (value % units[i].ms != 0)
        i++;
    if (table[id].kind == SWITCH)
        snprintf(to, 32, "%s", value != 0 ? "yes" : "no");
    else if (table[id].kind == EVENTS)
        event_classes_format((uint32_t)value, to);
    else if (table[id].kind == TEXT)
        to[0] = '\0';
    else if ((table[id].kind != DURATION && table[id].kind != TIMEOUT) || value == 0)
        snprintf(to, 32, "%" PRIu64, value);
    else
        snprintf(to, 32, "%" PRIu64 "%s", value / units[i].ms, units[i].name);
}

bool cluster_setting_given(const struct cluster_state *s, enum cluster_setting_id id)
{
    return cluster_state_setting(s, table[id].name) != NULL;
}

uint64_t cluster_setting(const struct cluster_state *s, enum cluster_setting_id id)
{
    const char *text = cluster_state_setting(s, table[id].name);
    uint64_t value = 0;
    if (text == NULL || cluster_setting_parse(id, slice_str(text), &value) < 0)
        return table[id].by_default;
    return value;
}

const char *cluster_setting_text(const struct cluster_state *s, enum cluster_setting_id id)
{
    return cluster_setting(s, id) > 0 ? cluster_state_setting(s, table[id].name) : "";
}
