#include "node/config_foreign.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"

/* An entry that ends in _ is a prefix. */
static const char *const own_variables[] = {
    /* for the client, which shares PASSWORD with the server */
    "SERVER",
    "USER",
    "SOURCE_PASSWORD",
    "CACERT",
    "CERT",
    "KEY",
    /* for this repository's tools and tests */
    "BUILD",
    "TEST_",
    /* set by Kubernetes */
    "SERVICE_",
};

static const char *const protocols[] = {"TCP", "UDP", "SCTP"};

static bool begins(struct slice s, const char *text)
{
    size_t len = strlen(text);
    return s.len >= len && memcmp(s.data, text, len) == 0;
}

static struct slice behind(struct slice s, const char *text)
{
    size_t len = strlen(text);
    return slice_make(s.data + len, s.len - len);
}

/* "7400_TCP", "7400_TCP_PROTO", "7400_TCP_PORT", "7400_TCP_ADDR" */
static bool is_port_of_service(struct slice rest)
{
    static const char *const ends_of[] = {"", "_PROTO", "_PORT", "_ADDR"};
    size_t digits = 0;
    while (digits < rest.len && isdigit(rest.data[digits]))
        digits++;
    if (digits == 0 || digits == rest.len || rest.data[digits] != '_')
        return false;
    rest = slice_make(rest.data + digits + 1, rest.len - digits - 1);
    for (unsigned i = 0; i < ARRAY_SIZE(protocols); i++)
        for (unsigned k = 0; begins(rest, protocols[i]) && k < ARRAY_SIZE(ends_of); k++)
            if (slice_equal(behind(rest, protocols[i]), slice_str(ends_of[k])))
                return true;
    return false;
}

/* "tcp://10.0.0.1:7400" */
static bool is_url_of_service(const char *value)
{
    for (unsigned i = 0; i < ARRAY_SIZE(protocols); i++) {
        size_t len = strlen(protocols[i]);
        if (strncasecmp(value, protocols[i], len) == 0 && strncmp(value + len, "://", 3) == 0)
            return true;
    }
    return false;
}

/* Whether `name`, the part after a service's name, marks a Kubernetes service variable. */
static bool is_of_service(struct slice name, const char *value)
{
    if (slice_equal(name, slice_str("SERVICE_HOST")) ||
        slice_equal(name, slice_str("SERVICE_PORT")) || begins(name, "SERVICE_PORT_"))
        return true;
    if (begins(name, "PORT_"))
        return is_port_of_service(behind(name, "PORT_"));
    return slice_equal(name, slice_str("PORT")) && is_url_of_service(value);
}

bool config_foreign(struct slice name, const char *value)
{
    for (unsigned i = 0; i < ARRAY_SIZE(own_variables); i++) {
        const char *known = own_variables[i];
        bool prefix = known[strlen(known) - 1] == '_';
        if (prefix ? name.len > strlen(known) && begins(name, known)
                   : slice_equal(name, slice_str(known)))
            return true;
    }
    for (size_t i = 0; i < name.len; i++)
        if ((i == 0 || name.data[i - 1] == '_') &&
            is_of_service(slice_make(name.data + i, name.len - i), value))
            return true;
    return false;
}
