#include "host/backtrace.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <unwind.h>

struct symbols {
    const Elf64_Sym *table;
    size_t count;
    const char *names;
};

struct walk {
    struct symbols symbols;
    unsigned frames;
    void (*visit)(const struct backtrace_frame *);
};

/* /proc/self/exe is the running file even after an upgrade has replaced it. */
static struct symbols symbols_map(void)
{
    const struct symbols none = {0};
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return none;
    const char *file = mmap(NULL, (size_t)lseek(fd, 0, SEEK_END), PROT_READ, MAP_PRIVATE, fd, 0);
    close(fd);
    if (file == MAP_FAILED)
        return none;
    const Elf64_Ehdr *header = (const Elf64_Ehdr *)file;
    const Elf64_Shdr *sections = (const Elf64_Shdr *)(file + header->e_shoff);
    for (const Elf64_Shdr *s = sections; s < sections + header->e_shnum; s++)
        if (s->sh_type == SHT_SYMTAB)
            return (struct symbols){.table = (const Elf64_Sym *)(file + s->sh_offset),
                                    .count = s->sh_size / sizeof(Elf64_Sym),
                                    .names = file + sections[s->sh_link].sh_offset};
    return none;
}

static void name_function(const struct symbols *symbols, struct backtrace_frame *frame)
{
    for (size_t i = 0; i < symbols->count; i++) {
        const Elf64_Sym *s = &symbols->table[i];
        if (ELF64_ST_TYPE(s->st_info) == STT_FUNC && frame->address - s->st_value < s->st_size) {
            frame->function = symbols->names + s->st_name;
            frame->offset = frame->address - s->st_value;
            return;
        }
    }
}

static const struct link_map *object_at(uintptr_t pc)
{
    struct dl_find_object found;
    return _dl_find_object((void *)pc, &found) == 0 ? found.dlfo_link_map : NULL;
}

static _Unwind_Reason_Code on_frame(struct _Unwind_Context *context, void *argument)
{
    struct walk *walk = argument;
    int interrupted = 0;
    uintptr_t pc = _Unwind_GetIPInfo(context, &interrupted);
    if (walk->frames == 0 && !interrupted) /* a frame of the handler */
        return _URC_NO_REASON;
    pc -= !interrupted; /* a return address may already belong to the next line or function */
    const struct link_map *object = object_at(pc);
    if (object == NULL) /* the stack's end, or data that has overwritten it */
        return _URC_END_OF_STACK;
    bool is_program = object->l_name[0] == '\0';
    struct backtrace_frame frame = {
        .number = walk->frames++,
        .object = is_program ? program_invocation_short_name : basename(object->l_name),
        .address = pc - object->l_addr,
    };
    if (is_program)
        name_function(&walk->symbols, &frame);
    walk->visit(&frame);
    return walk->frames < BACKTRACE_FRAMES_MAX ? _URC_NO_REASON : _URC_END_OF_STACK;
}

/* A call through a bad pointer faults where there is no code to unwind. Go back to the caller. */
static void undo_bad_call(mcontext_t *m)
{
#if defined(__x86_64__)
    if (object_at((uintptr_t)m->gregs[REG_RIP]) == NULL) {
        m->gregs[REG_RIP] = *(const greg_t *)m->gregs[REG_RSP] - 1;
        m->gregs[REG_RSP] += sizeof(greg_t);
    }
#elif defined(__aarch64__)
    if (object_at(m->pc) == NULL)
        m->pc = m->regs[30] - 1;
#endif
}

void backtrace_walk(ucontext_t *context, void (*visit)(const struct backtrace_frame *))
{
    struct walk walk = {.symbols = symbols_map(), .visit = visit};
    const mcontext_t registers = context->uc_mcontext;
    undo_bad_call(&context->uc_mcontext);
    _Unwind_Backtrace(on_frame, &walk);
    context->uc_mcontext = registers; /* for the core dump */
}

/* The unwinder initializes itself at its first use. Without a signal, no frame is visited. */
void backtrace_prepare(void)
{
    _Unwind_Backtrace(on_frame, &(struct walk){0});
}
