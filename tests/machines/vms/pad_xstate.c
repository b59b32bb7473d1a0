/* A library that lets User-Mode Linux 6.1 run on CPUs with AMX. lab.py preloads it into that kernel.
 *
 * The kernel's buffer for a process's registers ends before AMX's part, but the host accepts only a whole set.
 * No guest process may use AMX, so that part is in its initial state, and zeros can stand for it.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*real_ptrace)(int, int, void *, void *);
static char registers[1 << 16]; /* The kernel has small stacks, and only one thread that traces. */
static size_t host_size;

__attribute__((constructor)) static void find_ptrace(void) { real_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, int pid, void *address, void *data)
{
    if (request != PTRACE_SETREGSET || (long)address != NT_X86_XSTATE)
        return real_ptrace(request, pid, address, data);
    if (!host_size) {
        struct iovec whole = {registers, sizeof registers};
        if (real_ptrace(PTRACE_GETREGSET, pid, address, &whole) < 0)
            return -1;
        host_size = whole.iov_len;
        memset(registers, 0, host_size);
    }
    struct iovec *given = data, padded = {registers, host_size};
    memcpy(registers, given->iov_base, given->iov_len < host_size ? given->iov_len : host_size);
    return real_ptrace(request, pid, address, &padded);
}
