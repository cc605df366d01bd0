/* The call stack of a thread that got a fatal signal, with the names of the program's functions.
 *
 * The names come from the symbol table in the program's file, which packages therefore keep.
 * backtrace_walk() is async-signal-safe: from gcc 12 and glibc 2.35 on, the unwinder takes no lock.
 *
 * Not guaranteed: on a corrupt stack the walk may end early, or fault. It leaves the program's file
 * mapped, since the process is about to end. */
#pragma once

#include <stdint.h>
#include <ucontext.h>

#define BACKTRACE_FRAMES_MAX 64

struct backtrace_frame {
    unsigned number;      /* 0 is the innermost */
    const char *object;   /* file name of the program or library */
    uintptr_t address;    /* in that file, as addr2line takes it */
    const char *function; /* NULL in a shared library, or without a symbol table */
    uintptr_t offset;     /* from the start of `function` */
};

void backtrace_prepare(void); /* once, outside of a signal handler */
/* Only in a signal handler, whose third argument is `context`. */
void backtrace_walk(ucontext_t *context, void (*visit)(const struct backtrace_frame *));
