#include "client/moment.h"

#include <ctype.h>
#include <stdio.h>
#include <time.h>

#include "base/check.h"
#include "base/number.h"

#define SECONDS_MAX        (INT64_MAX / 1000 - 1) /* so that milliseconds don't overflow */
#define DATE_BYTES_MAX     40
#define YEAR_1973_MS       INT64_C(100000000000) /* read as seconds, this is the year 5138 */
#define YEAR_1973_S        INT64_C(100000000)
#define YEAR_5138_MS       (YEAR_1973_MS * 1000)
#define THOUSANDS_GROUP    3
#define DIGITS_MAX         60
#define MILLISECOND_DIGITS 3

struct slice moment_trim(struct slice text)
{
    while (text.len > 0 && isspace(text.data[0]))
        text = slice_make(text.data + 1, text.len - 1);
    while (text.len > 0 && isspace(text.data[text.len - 1]))
        text.len--;
    return text;
}

static int refuse(struct failure *failure, int status, struct slice text, const char *why)
{
    return failure_set(failure, status, "%.*s %s", text.len > 60 ? 60 : (int)text.len,
                       (const char *)text.data, why);
}

/* A parsed decimal number, such as "7200000" or "1.5". */
struct digits {
    char text[DIGITS_MAX + 1];
    size_t len, point; /* number of digits: in all, and before the point */
    bool unclear;      /* the point may separate thousands, as in 60.000 */
};

/* Removes thousands separators that can't be a decimal point: spaces, and any that is repeated. */
static struct slice without_groups(struct slice text, char to[DIGITS_MAX + 1])
{
    static const char *const spaces[] = {" ", "'", "\xc2\xa0", "\xe2\x80\xaf", "\xe2\x80\x99"};
    size_t commas = 0, points = 0, len = 0;
    for (size_t i = 0; i < text.len; i++) {
        commas += text.data[i] == ',';
        points += text.data[i] == '.';
    }
    for (size_t i = 0; i < text.len && len < DIGITS_MAX;) {
        size_t skip = 0;
        for (size_t k = 0; k < ARRAY_SIZE(spaces); k++) {
            size_t n = strlen(spaces[k]);
            if (text.len - i > n && memcmp(text.data + i, spaces[k], n) == 0)
                skip = n;
        }
        if ((text.data[i] == ',' && commas > 1) || (text.data[i] == '.' && points > 1))
            skip = 1;
        size_t group = 0;
        while (skip > 0 && i + skip + group < text.len && isdigit(text.data[i + skip + group]))
            group++;
        if (skip > 0 && group == THOUSANDS_GROUP && len > 0)
            i += skip;
        else
            to[len++] = (char)text.data[i++];
    }
    return slice_make(to, len);
}

static bool read_digits(struct slice text, struct digits *ret)
{
    char plain[DIGITS_MAX + 1];
    struct digits d = {0};
    if (text.len == 0 || text.len > DIGITS_MAX)
        return false;
    text = without_groups(text, plain);
    size_t i = 0, behind = 0;
    for (; i < text.len && isdigit(text.data[i]); i++)
        d.text[d.len++] = (char)text.data[i];
    d.point = d.len;
    if (i < text.len && d.len > 0 && (text.data[i] == '.' || text.data[i] == ',')) {
        for (i++; i < text.len && isdigit(text.data[i]); i++)
            d.text[d.len++] = (char)text.data[i];
        behind = d.len - d.point;
        d.unclear = behind == THOUSANDS_GROUP && d.point <= THOUSANDS_GROUP && d.text[0] != '0';
    }
    if (i < text.len && d.len > 0 && (text.data[i] == 'E' || text.data[i] == 'e')) {
        int64_t exponent;
        bool plus = i + 1 < text.len && text.data[i + 1] == '+';
        i += 1 + plus;
        while (i + 1 < text.len && text.data[i] == '0')
            i++;
        /* All digits must be there: 1.8E+12 was rounded. */
        if (number_parse_i64(slice_make(text.data + i, text.len - i), &exponent) < 0 ||
            exponent < 0 || (uint64_t)exponent > behind)
            return false;
        d.point += (size_t)exponent;
        d.unclear = false;
        i = text.len;
    }
    *ret = d;
    return d.len > 0 && i == text.len;
}

/* Parses a number into its integer part and its first three decimals. */
static int parse_number(struct slice text, int64_t *ret_whole, int *ret_thousandths,
                        struct failure *failure)
{
    struct digits d;
    int64_t whole = 0;
    int thousandths = 0;
    if (!read_digits(text, &d))
        return refuse(failure, ST_INVALID, text,
                      memchr(text.data, 'E', text.len) && isdigit(text.data[0])
                          ? "was rounded by a spreadsheet: format that column as a number"
                          : "is not a whole number above 0 (it is left empty for keys that last)");
    if (d.unclear)
        return refuse(failure, ENTRY_UNCLEAR, text,
                      "can mean thousands or thousandths: write the number without separators");
    for (size_t i = 0; i < d.point; i++) {
        int digit = d.text[i] - '0';
        if (whole > (INT64_MAX - digit) / 10)
            return refuse(failure, ST_INVALID, text, "is too large");
        whole = whole * 10 + digit;
    }
    for (size_t i = d.point; i < d.point + MILLISECOND_DIGITS; i++)
        thousandths = thousandths * 10 + (i < d.len ? d.text[i] - '0' : 0);
    for (size_t i = d.point + MILLISECOND_DIGITS; i < d.len; i++) {
        if (d.text[i] != '0')
            return refuse(failure, ST_INVALID, text, "is not a whole number of milliseconds");
    }
    *ret_whole = whole;
    *ret_thousandths = thousandths;
    return 0;
}

/* Accepts "10s", "1.5h", "86400000 ms". Rejects "5 min", and the ambiguous "60.000 ms". */
static bool parse_with_unit(struct slice text, int64_t *ret_ms)
{
    char plain[DIGITS_MAX + 1];
    size_t len = 0;
    uint64_t ms;
    if (text.len > DIGITS_MAX || !isalpha(text.data[text.len - 1]))
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] != ' ')
            plain[len++] = (char)text.data[i];
    }
    plain[len] = '\0';
    const char *point = strchr(plain, '.');
    if (point != NULL && strspn(point + 1, "0123456789") == THOUSANDS_GROUP)
        return false;
    if (number_parse_duration(slice_make(plain, len), 0, &ms) < 0 || ms == 0 || ms > INT64_MAX)
        return false;
    *ret_ms = (int64_t)ms;
    return true;
}

int moment_parse_span(struct slice text, enum entry_unit unit, int64_t *ret_ms,
                      struct failure *failure)
{
    int64_t whole, ms;
    int thousandths;
    if (parse_with_unit(text, ret_ms))
        return 0;
    int st = parse_number(text, &whole, &thousandths, failure);
    if (st < 0)
        return st;
    if (unit == ENTRY_UNIT_UNSAID)
        return refuse(failure, ENTRY_UNCLEAR, text,
                      "may be seconds or milliseconds: say --ttl-unit s or --ttl-unit ms, or "
                      "--ttl-unit none for keys that last");
    if (unit == ENTRY_UNIT_S && whole > SECONDS_MAX)
        return refuse(failure, ST_INVALID, text, "is too large");
    ms = unit == ENTRY_UNIT_S ? whole * 1000 + thousandths : whole;
    if (ms < 1 || (unit == ENTRY_UNIT_MS && thousandths != 0))
        return refuse(failure, ST_INVALID, text, "is not a whole number above 0");
    *ret_ms = ms;
    return 0;
}

/* Parses a time zone: Z, UTC, +01, +0100 or +01:00. Returns false for anything else. */
static bool parse_zone(const char *text, int *ret_minutes)
{
    int hours = 0, minutes = 0, end = 0;
    while (*text == ' ')
        text++;
    if (strcmp(text, "Z") == 0 || strcmp(text, "z") == 0 || strcmp(text, "UTC") == 0) {
        *ret_minutes = 0;
        return true;
    }
    if ((*text != '+' && *text != '-') || !isdigit((unsigned char)text[1]))
        return false;
    if (sscanf(text + 1, "%2d%n", &hours, &end) != 1 || end != 2)
        return false;
    const char *rest = text + 1 + end;
    rest += *rest == ':';
    if (*rest != '\0' &&
        (!isdigit((unsigned char)*rest) || sscanf(rest, "%2d%n", &minutes, &end) != 1 || end != 2 ||
         rest[2] != '\0'))
        return false;
    *ret_minutes = (hours * 60 + minutes) * (*text == '-' ? -1 : 1);
    return hours <= 14 && minutes < 60;
}

/* Parses a date like 2027-01-31, with an optional time, fraction and zone. */
static int parse_date(struct slice text, bool utc, int64_t *ret_ms, struct failure *failure)
{
    static const char why[] = "is not a valid time: write it as 2027-01-31T10:00:00Z";
    char copy[DATE_BYTES_MAX + 1];
    if (text.len > DATE_BYTES_MAX || memchr(text.data, '\0', text.len) != NULL)
        return refuse(failure, ST_INVALID, text, why);
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    struct tm tm = {0}, day = {0};
    const char *rest = strptime(copy, "%Y-%m-%d", &tm);
    if (rest == NULL || !isdigit((unsigned char)copy[3]) || copy[4] != '-') {
        bool slashes = isdigit(text.data[0]) && strpbrk(copy, "/.") != NULL;
        return refuse(failure, slashes ? ENTRY_UNCLEAR : ST_INVALID, text, why);
    }
    int ms = 0, zone = 0;
    if (*rest == 'T' || *rest == ' ') {
        const char *time = rest + 1;
        rest = strptime(time, "%H:%M:%S", &tm);
        rest = rest ? rest : strptime(time, "%H:%M", &tm);
        if (rest == NULL)
            return refuse(failure, ST_INVALID, text, why);
        if (*rest == '.' || *rest == ',') {
            int scale = 100;
            for (rest++; isdigit((unsigned char)*rest); rest++, scale /= 10)
                ms += (*rest - '0') * scale;
        }
    }
    if (*rest == '\0' && !utc)
        return refuse(failure, ENTRY_UNCLEAR, text,
                      "has no time zone: --utc says that such dates are UTC");
    if (*rest != '\0' && !parse_zone(rest, &zone))
        return refuse(failure, ST_INVALID, text, why);
    day = tm;
    int64_t seconds = timegm(&tm);
    if (tm.tm_mday != day.tm_mday) /* no such day, as February 30 */
        return refuse(failure, ST_INVALID, text, why);
    *ret_ms = (seconds - zone * 60) * 1000 + ms;
    return 0;
}

/* Matches dates like 1/31/2027 or 31.1.2027. A number would have groups of three digits. */
static bool is_other_date(struct slice text)
{
    char copy[DATE_BYTES_MAX + 1];
    int end = 0;
    size_t len = text.len < DATE_BYTES_MAX ? text.len : DATE_BYTES_MAX;
    if (text.len < 6 || !isdigit(text.data[0]))
        return false;
    memcpy(copy, text.data, len);
    copy[len] = '\0';
    return memchr(text.data, '/', text.len) != NULL ||
           (sscanf(copy, "%*2[0-9].%*2[0-9].%*4[0-9]%n", &end) == 0 && end >= 8 &&
            !isdigit((unsigned char)copy[end]));
}

int moment_parse(struct slice text, bool ms, bool utc, int64_t *ret_ms, struct failure *failure)
{
    int64_t whole = 0, at = 0;
    int thousandths;
    if (text.len > 8 && memchr(text.data, '-', text.len) != NULL && text.data[0] != '-') {
        int st = parse_date(text, utc, &at, failure);
        if (st == 0 && at < 1)
            st = refuse(failure, ST_INVALID, text, "is before 1970");
        if (st == 0)
            *ret_ms = at;
        return st;
    }
    if (is_other_date(text))
        return parse_date(text, utc, ret_ms, failure); /* only for its error message */
    int st = parse_number(text, &whole, &thousandths, failure);
    if (st < 0)
        return st;
    if (!ms && whole >= YEAR_1973_S && whole < YEAR_1973_MS)
        whole = whole * 1000 + thousandths;
    if (whole < YEAR_1973_MS || (!ms && whole >= YEAR_5138_MS)) /* a server accepts any TTL */
        return refuse(failure, ENTRY_UNCLEAR, text,
                      ms ? "is not a time in milliseconds since 1970: is it in seconds? Then that "
                           "column's name is expires_at"
                         : "is not a time since 1970, in seconds or in milliseconds");
    *ret_ms = whole;
    return 0;
}
