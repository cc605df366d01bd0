#include "cli/quit_key.h"

#include <errno.h>
#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include "base/check.h"
#include "client/interrupt.h"

static const int signals[] = {SIGTERM, SIGHUP,  SIGQUIT, SIGTSTP, SIGPIPE,
                              SIGALRM, SIGUSR1, SIGUSR2, SIGABRT};

static struct sigaction saved_actions[ARRAY_SIZE(signals)];
static bool catching;
static struct termios saved_mode;
static volatile sig_atomic_t mode_changed;

/* A background job would be stopped for changing the terminal. */
static bool in_foreground(void)
{
    return tcgetpgrp(STDIN_FILENO) == getpgrp();
}

static bool change_mode(void)
{
    if (!in_foreground() || (!mode_changed && tcgetattr(STDIN_FILENO, &saved_mode) != 0))
        return false;
    struct termios mode = saved_mode;
    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    mode.c_cc[VMIN] = mode.c_cc[VTIME] = 0;
    mode_changed = 1;
    interrupt_set_key('q');
    return tcsetattr(STDIN_FILENO, TCSANOW, &mode) == 0;
}

static void restore_mode(void)
{
    interrupt_set_key(0);
    if (mode_changed && in_foreground())
        tcsetattr(STDIN_FILENO, TCSANOW, &saved_mode);
    mode_changed = 0;
}

static void on_signal(int number)
{
    int saved_errno = errno;
    bool was_changed = mode_changed;
    struct sigaction own;
    restore_mode();
    sigaction(number, &(struct sigaction){.sa_handler = SIG_DFL}, &own);
    raise(number); /* returns when a suspended job continues */
    sigaction(number, &own, NULL);
    if (was_changed)
        change_mode();
    errno = saved_errno;
}

bool quit_key_enable(void)
{
    if (!isatty(STDOUT_FILENO))
        return false;
    const struct sigaction own = {.sa_handler = on_signal, .sa_flags = SA_NODEFER | SA_RESTART};
    for (size_t i = 0; !catching && i < ARRAY_SIZE(signals); i++) {
        sigaction(signals[i], NULL, &saved_actions[i]);
        if (saved_actions[i].sa_handler != SIG_IGN)
            sigaction(signals[i], &own, NULL);
    }
    catching = true;
    return change_mode();
}

void quit_key_disable(void)
{
    restore_mode();
    for (size_t i = 0; catching && i < ARRAY_SIZE(signals); i++)
        sigaction(signals[i], &saved_actions[i], NULL);
    catching = false;
}
