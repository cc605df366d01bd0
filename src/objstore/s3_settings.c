#include "objstore/s3_settings.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REGION     "us-east-1" /* also what other stores than AWS' take, if they care at all */
#define LINE_BYTES 10000       /* more than the longest token */

/* A setting of the profile files, and where it goes. */
struct field {
    const char *name;
    char *value;
    size_t room;
};
enum { KEY_ID, SECRET, TOKEN, REGION_NAME, ENDPOINT, FIELDS };

static int set(const char *from, const char *text, const struct field *field,
               struct failure *failure)
{
    bool plain = strlen(text) < field->room;
    for (const char *c = text; *c != '\0'; c++)
        plain = plain && (unsigned char)*c > ' ' && (unsigned char)*c < 0x7f;
    if (!plain)
        return failure_set(failure, ST_INVALID,
                           "%s: %s is too long, or has a space or another character that can't be "
                           "in it.",
                           from, field->name);
    strcpy(field->value, text);
    return 0;
}

/* The first of the variables that is there, unless the field has a value already. */
static int set_from_environment(const char *const names[], const struct field *field,
                                struct failure *failure)
{
    for (size_t i = 0; names[i] != NULL && field->value[0] == '\0'; i++) {
        const char *value = getenv(names[i]);
        int st = value != NULL ? set(names[i], value, field, failure) : 0;
        if (st < 0)
            return st;
    }
    return 0;
}

/* --- profiles --- */

static char *trim(char *text)
{
    text += strspn(text, " \t");
    size_t len = strlen(text);
    while (len > 0 && isspace((unsigned char)text[len - 1]))
        text[--len] = '\0';
    return text;
}

/* [name] or [profile name] */
static bool is_profile(char *line, const char *profile)
{
    char *end = strchr(line, ']');
    if (end != NULL)
        *end = '\0';
    char *name = trim(line + 1);
    if (strncmp(name, "profile ", 8) == 0)
        name = trim(name + 8);
    return strcmp(name, profile) == 0;
}

/* Fields that have a value keep it. *inout_found: the file has the profile. */
static int read_profile(const char *path, const char *profile, const struct field fields[FIELDS],
                        struct failure *failure, bool *inout_found)
{
    char line[LINE_BYTES];
    bool here = false;
    int st = 0;
    FILE *file = fopen(path, "re");
    if (file == NULL) /* which file is missing does not matter, as long as there are keys */
        return errno == ENOENT || errno == ENOTDIR
                   ? 0
                   : failure_errno(failure, errno, "can't read", path);
    while (st == 0 && fgets(line, sizeof(line), file) != NULL) {
        if (line[0] == '[') {
            here = is_profile(line, profile);
            *inout_found |= here;
        }
        char *equals = strchr(line, '=');
        if (!here || equals == NULL || isspace((unsigned char)line[0]) || line[0] == '#')
            continue; /* a line that is indented belongs to a setting of settings */
        *equals = '\0';
        for (size_t i = 0; i < FIELDS && st == 0; i++)
            if (strcasecmp(trim(line), fields[i].name) == 0 && fields[i].value[0] == '\0')
                st = set(path, trim(equals + 1), &fields[i], failure);
    }
    explicit_bzero(line, sizeof(line));
    fclose(file);
    return st;
}

/* `variable`, or a file in ~/.aws. */
static void find_file(const char *variable, const char *name, char path[PATH_MAX])
{
    const char *given = getenv(variable), *home = getenv("HOME");
    if (given != NULL && given[0] != '\0')
        snprintf(path, PATH_MAX, "%s", given);
    else
        snprintf(path, PATH_MAX, "%s/.aws/%s", home != NULL ? home : "", name);
}

static int read_profiles(const struct field fields[FIELDS], struct failure *failure)
{
    char credentials[PATH_MAX], config[PATH_MAX];
    const char *asked = getenv("AWS_PROFILE");
    const char *profile = asked != NULL && asked[0] != '\0' ? asked : "default";
    bool found = false;
    find_file("AWS_SHARED_CREDENTIALS_FILE", "credentials", credentials);
    find_file("AWS_CONFIG_FILE", "config", config);
    int st = read_profile(credentials, profile, fields, failure, &found);
    if (st == 0)
        st = read_profile(config, profile, fields, failure, &found);
    if (st < 0 || (fields[KEY_ID].value[0] != '\0' && fields[SECRET].value[0] != '\0'))
        return st;
    if (!found && profile == asked)
        return failure_set(failure, ST_NOTFOUND,
                           "there is no profile %.100s (AWS_PROFILE) in %.200s or %.200s.", profile,
                           credentials, config);
    return failure_set(failure, ST_DENIED,
                       "there are no keys for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
                       "or write them into %.200s. For roles and single sign-on `aws configure "
                       "export-credentials --format env` prints them.",
                       credentials);
}

/* --- all of it --- */

static int read_all(const char *endpoint, struct failure *failure, struct s3_settings *s)
{
    const struct field fields[FIELDS] = {
        [KEY_ID] = {"aws_access_key_id", s->key_id, sizeof(s->key_id)},
        [SECRET] = {"aws_secret_access_key", s->secret, sizeof(s->secret)},
        [TOKEN] = {"aws_session_token", s->token, sizeof(s->token)},
        [REGION_NAME] = {"region", s->region, sizeof(s->region)},
        [ENDPOINT] = {"endpoint_url", s->endpoint, sizeof(s->endpoint)},
    };
    static const char *const variables[FIELDS][3] = {
        [KEY_ID] = {"AWS_ACCESS_KEY_ID"},
        [SECRET] = {"AWS_SECRET_ACCESS_KEY"},
        [TOKEN] = {"AWS_SESSION_TOKEN"},
        [REGION_NAME] = {"AWS_REGION", "AWS_DEFAULT_REGION"},
        [ENDPOINT] = {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"},
    };
    const char *ca_file = getenv("AWS_CA_BUNDLE");
    int st = endpoint != NULL ? set("--endpoint-url", endpoint, &fields[ENDPOINT], failure) : 0;
    for (size_t i = 0; i < FIELDS && st == 0; i++)
        st = set_from_environment(variables[i], &fields[i], failure);
    if (st < 0)
        return st;
    snprintf(s->ca_file, sizeof(s->ca_file), "%s", ca_file != NULL ? ca_file : "");
    if ((s->key_id[0] == '\0') != (s->secret[0] == '\0'))
        return failure_set(failure, ST_DENIED,
                           "%s is set, but %s is not: both are needed, or neither and a profile.",
                           s->key_id[0] ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY",
                           s->key_id[0] ? "AWS_SECRET_ACCESS_KEY" : "AWS_ACCESS_KEY_ID");
    /* A token belongs to the keys beside it. */
    bool has_keys = s->key_id[0] != '\0', has_token = s->token[0] != '\0';
    if (!has_keys)
        s->token[0] = '\0';
    st = read_profiles(fields, failure);
    if (has_keys && !has_token)
        explicit_bzero(s->token, sizeof(s->token));
    if (st == 0 && s->region[0] == '\0')
        strcpy(s->region, REGION);
    return st;
}

int s3_settings_read(const char *endpoint, struct failure *failure,
                     struct s3_settings *ret_settings)
{
    struct s3_settings s = {0};
    int st = read_all(endpoint, failure, &s);
    if (st == 0)
        *ret_settings = s;
    explicit_bzero(&s, sizeof(s));
    return st;
}
