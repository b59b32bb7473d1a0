/* Hide the pauses of a lab node from its monotonic clocks. guest_clock.py builds and installs this library.
 *
 * PAUSED_FILE holds the total length of the pauses in nanoseconds. The clocks are behind the kernel's by that much, and
 * so are the absolute deadlines that programs compute from them.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000
#define UPTIME_S_MAX (20 * 365 * 86400) /* A larger time is a date. */
#define LIBC(name) ({ static typeof(name) *found; found ? found : (found = dlsym(RTLD_NEXT, #name)); })

static const volatile int64_t *total_ns;

/* The lab's own witnesses keep the host's time, because their records are compared between nodes. */
static bool is_witness(char **argv)
{
    for (; *argv; argv++)
        if (strstr(*argv, "/lab/observer.py") || strstr(*argv, "/inside/"))
            return true;
    return false;
}

__attribute__((constructor)) static void map_total(int argc, char **argv)
{
    if (is_witness(argv))
        return;
    int descriptor = open(PAUSED_FILE, O_RDONLY);
    total_ns = mmap(NULL, sizeof *total_ns, PROT_READ, MAP_SHARED, descriptor, 0);
    if (total_ns == MAP_FAILED)
        __builtin_trap();
    close(descriptor);
}

static int64_t paused_ns(clockid_t clock)
{
    switch (clock) {
    case CLOCK_BOOTTIME:
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_MONOTONIC_RAW:
        return total_ns ? *total_ns : 0;
    default:
        return 0;
    }
}

static struct timespec add_ns(const struct timespec *time, int64_t ns)
{
    __int128 sum = (__int128)time->tv_sec * SECOND_NS + time->tv_nsec + ns;
    return (struct timespec){.tv_sec = sum / SECOND_NS, .tv_nsec = sum % SECOND_NS};
}

/* A call is repeated if a pause has interrupted it. Otherwise the time would run backwards, or a sleep end early. */
int clock_gettime(clockid_t clock, struct timespec *time)
{
    int64_t offset_ns;
    do {
        offset_ns = paused_ns(clock);
        if (LIBC(clock_gettime)(clock, time))
            return -1;
    } while (offset_ns != paused_ns(clock));
    *time = add_ns(time, -offset_ns);
    return 0;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *remainder)
{
    if (!(flags & TIMER_ABSTIME))
        return LIBC(clock_nanosleep)(clock, flags, time, remainder);
    for (;;) {
        int64_t offset_ns = paused_ns(clock);
        struct timespec host_deadline = add_ns(time, offset_ns);
        int error = LIBC(clock_nanosleep)(clock, flags, &host_deadline, remainder);
        if (error || offset_ns == paused_ns(clock))
            return error;
    }
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *deadline)
{
    struct timespec host_deadline = add_ns(deadline, paused_ns(clock));
    return LIBC(sem_clockwait)(semaphore, clock, &host_deadline);
}

/* A condition variable does not reveal its clock, but the deadline does. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline)
{
    clockid_t clock = deadline->tv_sec > UPTIME_S_MAX ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    struct timespec host_deadline = add_ns(deadline, paused_ns(clock));
    return pthread_cond_clockwait(condition, mutex, clock, &host_deadline);
}
