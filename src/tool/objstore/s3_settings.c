#include "objstore/s3_settings.h"

#include <ctype.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "file/text_file.h"

#define REGION         "us-east-1" /* the default; non-AWS stores accept or ignore it */
#define LINE_BYTES     10000       /* more than the longest token */
#define FILE_BYTES_MAX (16u << 20)

/* A setting, and its position in struct s3_settings. */
struct field {
    const char *name; /* its name in a profile ("s3.x": x nested under s3); NULL: none */
    const char *variables[3];
    size_t offset, room;
    bool any_text; /* not checked here; other values must be safe in headers and URLs */
};

#define AT(member) offsetof(struct s3_settings, member), sizeof(((struct s3_settings *)0)->member)
static const struct field fields[] = {
    {"endpoint_url", {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}, AT(endpoint), false},
    {"endpoint_url", {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"}, AT(sts_endpoint), false},
    {"aws_access_key_id", {"AWS_ACCESS_KEY_ID"}, AT(keys.id), false},
    {"aws_secret_access_key", {"AWS_SECRET_ACCESS_KEY"}, AT(keys.secret), false},
    {"aws_session_token", {"AWS_SESSION_TOKEN"}, AT(keys.token), false},
    {"web_identity_token_file", {"AWS_WEB_IDENTITY_TOKEN_FILE"}, AT(identity_file), true},
    {"role_arn", {"AWS_ROLE_ARN"}, AT(role), true},
    {"role_session_name", {"AWS_ROLE_SESSION_NAME"}, AT(session), true},
    {"sso_role_name", {NULL}, AT(sso_role), true},
    {"credential_process", {NULL}, AT(process), true},
    {NULL, {S3_AGENT_VARIABLE}, AT(agent_url), true},
    {NULL, {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"}, AT(agent_token_file), true},
    {NULL, {"AWS_CONTAINER_AUTHORIZATION_TOKEN"}, AT(agent_token), true},
    {"region", {"AWS_REGION", "AWS_DEFAULT_REGION"}, AT(region), false},
    {"s3.addressing_style", {"AWS_S3_ADDRESSING_STYLE"}, AT(style), false},
    {"ca_bundle", {"AWS_CA_BUNDLE"}, AT(ca_file), true},
    {NULL, {"AWS_SERVER_SIDE_ENCRYPTION"}, AT(encryption), false},
    {NULL, {"AWS_SSE_KMS_KEY_ID"}, AT(kms_key), false},
};
static const struct field *const endpoint_field = &fields[0];

/* Sets the field, unless it has a value already. */
static int set(struct s3_settings *s, const struct field *field, const char *from, const char *text,
               struct failure *failure)
{
    char *value = (char *)s + field->offset;
    bool plain = strlen(text) < field->room;
    if (value[0] != '\0')
        return 0;
    for (const char *c = text; *c != '\0' && !field->any_text; c++)
        plain = plain && (unsigned char)*c > ' ' && (unsigned char)*c < 0x7f;
    if (!plain)
        return failure_set(failure, ST_INVALID,
                           "%s: %s is too long, or has a space or another character that can't be "
                           "in it.",
                           from, field->name != NULL ? field->name : "its value");
    strcpy(value, text);
    return 0;
}

static int read_environment(struct s3_settings *s, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        for (const char *const *name = fields[i].variables; *name != NULL && st == 0; name++) {
            const char *value = getenv(*name);
            st = value != NULL ? set(s, &fields[i], *name, value, failure) : 0;
        }
    }
    return st;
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

struct profile_file {
    char path[PATH_MAX];
    bool named; /* the path came from an environment variable */
};

/* Uses the path in the environment variable, or else ~/.aws/NAME. */
static void find_file(const char *variable, const char *name, struct profile_file *ret_file)
{
    const char *given = getenv(variable), *home = getenv("HOME");
    ret_file->named = given != NULL && given[0] != '\0';
    if (ret_file->named)
        snprintf(ret_file->path, PATH_MAX, "%s", given);
    else
        snprintf(ret_file->path, PATH_MAX, "%s/.aws/%s", home != NULL ? home : "", name);
}

/* Fields that have a value keep it. `needed`: it is an error if the file is there and can't be
 * read. *inout_found: the file has the profile. */
static int read_profile(const char *path, bool needed, const char *profile, struct s3_settings *s,
                        struct failure *failure, bool *inout_found)
{
    char line[LINE_BYTES], name[64], why[TEXT_WHY_BYTES];
    bool here = false, below_s3 = false;
    struct buffer text = {0};
    int st = text_file_read(path, FILE_BYTES_MAX, &text, why);
    /* which file is missing does not matter, as long as there are keys */
    bool missing = st == ST_NOTFOUND || st == ST_NOTDIR || st == ST_ISDIR;
    if (st < 0) {
        buffer_wipe(&text);
        return missing || (!needed && st != ST_INVALID)
                   ? 0
                   : failure_set(failure, st, "can't read %s: %s.", path, why);
    }
    for (struct slice rest = buffer_slice(&text); st == 0 && rest.len > 0;) {
        struct slice next = text_line(&rest);
        snprintf(line, sizeof(line), "%.*s", (int)next.len, (const char *)next.data);
        if (line[0] == '[') {
            here = is_profile(line, profile);
            below_s3 = false;
            *inout_found |= here;
        }
        char *equals = strchr(line, '=');
        bool indented = isspace((unsigned char)line[0]); /* it belongs to the setting above */
        if (!here || equals == NULL || (indented && !below_s3) || line[0] == '#' || line[0] == ';')
            continue;
        *equals = '\0';
        snprintf(name, sizeof(name), "%s%.50s", indented ? "s3." : "", trim(line));
        below_s3 = indented || strcasecmp(name, "s3") == 0;
        for (size_t i = 0; i < ARRAY_SIZE(fields) && st == 0; i++)
            if (fields[i].name != NULL && strcasecmp(name, fields[i].name) == 0)
                st = set(s, &fields[i], path, trim(equals + 1), failure);
    }
    explicit_bzero(line, sizeof(line));
    buffer_wipe(&text);
    return st;
}

/* Returns false if no source of keys is configured. */
static bool choose_source(struct s3_settings *s)
{
    if (s->keys.id[0] != '\0' && s->keys.secret[0] != '\0')
        s->source = S3_KEYS_GIVEN;
    else if (s->identity_file[0] != '\0')
        s->source = S3_KEYS_OF_IDENTITY;
    else if (s->process[0] != '\0')
        s->source = S3_KEYS_OF_PROCESS;
    else if (s->agent_url[0] != '\0')
        s->source = S3_KEYS_OF_AGENT;
    else
        return false;
    return true;
}

static int read_profiles(struct s3_settings *s, struct failure *failure)
{
    struct profile_file files[2];
    const char *asked = getenv("AWS_PROFILE");
    const char *profile = asked != NULL && asked[0] != '\0' ? asked : "default";
    bool found = false, in_environment = choose_source(s);
    int st = 0;
    find_file("AWS_SHARED_CREDENTIALS_FILE", "credentials", &files[0]);
    find_file("AWS_CONFIG_FILE", "config", &files[1]);
    for (size_t i = 0; i < ARRAY_SIZE(files) && st == 0; i++)
        st = read_profile(files[i].path, files[i].named || !in_environment, profile, s, failure,
                          &found);
    /* A misspelled profile must not select the pod's role in place of the profile's keys. */
    bool lacks_profile = !found && profile == asked;
    if (st < 0 || (choose_source(s) && !(lacks_profile && s->source == S3_KEYS_OF_AGENT)))
        return st;
    if (lacks_profile)
        return failure_set(failure, ST_NOTFOUND,
                           "there is no profile %.100s (AWS_PROFILE) in %.200s or %.200s.", profile,
                           files[0].path, files[1].path);
    return failure_set(failure, ST_DENIED,
                       "there are no keys for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
                       "or write them into %.200s. For roles and single sign-on, use a profile "
                       "with `credential_process = aws configure export-credentials --profile "
                       "OTHER`.",
                       files[0].path);
}

/* --- combining environment and profile --- */

static int check_choices(const struct s3_settings *s, struct failure *failure)
{
    if (s->source == S3_KEYS_OF_IDENTITY && s->role[0] == '\0')
        return failure_set(failure, ST_DENIED,
                           "a web identity token needs a role: set AWS_ROLE_ARN, or role_arn in "
                           "the profile.");
    if (strcmp(s->style, "auto") != 0 && strcmp(s->style, "path") != 0 &&
        strcmp(s->style, "virtual") != 0)
        return failure_set(failure, ST_INVALID,
                           "AWS_S3_ADDRESSING_STYLE, or the profile's addressing_style, is %s: it "
                           "must be auto, path or virtual.",
                           s->style);
    bool kms = strcmp(s->encryption, "aws:kms") == 0 || strcmp(s->encryption, "aws:kms:dsse") == 0;
    if (!kms && s->encryption[0] != '\0' && strcmp(s->encryption, "AES256") != 0)
        return failure_set(failure, ST_INVALID,
                           "AWS_SERVER_SIDE_ENCRYPTION is %s: it must be AES256, aws:kms or "
                           "aws:kms:dsse.",
                           s->encryption);
    if (!kms && s->kms_key[0] != '\0')
        return failure_set(failure, ST_INVALID,
                           "AWS_SSE_KMS_KEY_ID needs AWS_SERVER_SIDE_ENCRYPTION=aws:kms.");
    return 0;
}

static int read_all(const char *endpoint, struct failure *failure, struct s3_settings *s)
{
    struct s3_keys *keys = &s->keys;
    int st = endpoint != NULL ? set(s, endpoint_field, "--endpoint-url", endpoint, failure) : 0;
    if (st == 0)
        st = read_environment(s, failure);
    if (st < 0)
        return st;
    if ((keys->id[0] == '\0') != (keys->secret[0] == '\0'))
        return failure_set(failure, ST_DENIED,
                           "%s is set, but %s is not: both are needed, or neither and a profile.",
                           keys->id[0] ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY",
                           keys->id[0] ? "AWS_SECRET_ACCESS_KEY" : "AWS_ACCESS_KEY_ID");
    /* A session token is used only with keys from the same source. */
    bool has_keys = keys->id[0] != '\0', has_token = keys->token[0] != '\0';
    if (!has_keys)
        keys->token[0] = '\0';
    st = read_profiles(s, failure);
    if (has_keys && !has_token)
        explicit_bzero(keys->token, sizeof(keys->token));
    if (s->region[0] == '\0')
        strcpy(s->region, REGION);
    if (s->style[0] == '\0')
        strcpy(s->style, "auto");
    return st < 0 ? st : check_choices(s, failure);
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

bool s3_settings_unused_role(const struct s3_settings *s, struct failure *warning)
{
    /* Tools for single sign-on write a credential_process that reads sso_role_name itself. */
    const char *role =
        s->role[0] == '\0' && s->source != S3_KEYS_OF_PROCESS ? s->sso_role : s->role;
    if (s->source == S3_KEYS_OF_IDENTITY || role[0] == '\0')
        return false;
    failure_set(warning, ST_UNSUPPORTED,
                "WARNING: the role %.200s is not assumed: requests are signed with the keys %s. To "
                "use the role, %s.",
                role,
                s->source == S3_KEYS_GIVEN      ? "from the environment or the profile"
                : s->source == S3_KEYS_OF_AGENT ? "from " S3_AGENT_VARIABLE
                                                : "from credential_process",
                s->identity_file[0] != '\0'
                    ? "remove those keys"
                    : "choose a profile that has only `credential_process = aws configure "
                      "export-credentials --profile OTHER`");
    return true;
}
