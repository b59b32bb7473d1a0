/* Give a lab node clocks of its own. guest_clock.py builds and installs this library.
 *
 * LAGS_FILE says by how many nanoseconds the monotonic clocks and the wall clock are behind the kernel's. The absolute
 * deadlines that programs compute from them lag by as much.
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
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000
#define MONOTONIC_CONDITION 2 /* glibc keeps the clock of a condition variable in this bit. */
#define LIBC(name) ({ static typeof(name) *found; found ? found : (found = dlsym(RTLD_NEXT, #name)); })

static const volatile struct {
    int64_t monotonic_ns, wall_ns;
} *lags;

/* The lab's own witnesses keep the host's time, because their records are compared between nodes. */
static bool is_witness(char **argv)
{
    for (; *argv; argv++)
        if (strstr(*argv, "/lab/observer.py") || strstr(*argv, "/inside/"))
            return true;
    return false;
}

__attribute__((constructor)) static void map_lags(int argc, char **argv)
{
    if (is_witness(argv))
        return;
    int descriptor = open(LAGS_FILE, O_RDONLY);
    lags = mmap(NULL, sizeof *lags, PROT_READ, MAP_SHARED, descriptor, 0);
    if (lags == MAP_FAILED)
        __builtin_trap();
    close(descriptor);
}

static int64_t lag_ns(clockid_t clock)
{
    switch (clock) {
    case CLOCK_BOOTTIME:
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_MONOTONIC_RAW:
        return lags ? lags->monotonic_ns : 0;
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return lags ? lags->wall_ns : 0;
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
        offset_ns = lag_ns(clock);
        if (LIBC(clock_gettime)(clock, time))
            return -1;
    } while (offset_ns != lag_ns(clock));
    *time = add_ns(time, -offset_ns);
    return 0;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone)
{
    struct timespec now;
    if (LIBC(gettimeofday)(time, zone) || clock_gettime(CLOCK_REALTIME, &now))
        return -1;
    TIMESPEC_TO_TIMEVAL(time, &now);
    return 0;
}

time_t time(time_t *seconds)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return seconds ? *seconds = now.tv_sec : now.tv_sec;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *remainder)
{
    if (!(flags & TIMER_ABSTIME))
        return LIBC(clock_nanosleep)(clock, flags, time, remainder);
    for (;;) {
        int64_t offset_ns = lag_ns(clock);
        struct timespec host_deadline = add_ns(time, offset_ns);
        int error = LIBC(clock_nanosleep)(clock, flags, &host_deadline, remainder);
        if (error || offset_ns == lag_ns(clock))
            return error;
    }
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *deadline)
{
    struct timespec host_deadline = add_ns(deadline, lag_ns(clock));
    return LIBC(sem_clockwait)(semaphore, clock, &host_deadline);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline)
{
    return sem_clockwait(semaphore, CLOCK_REALTIME, deadline);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline)
{
    clockid_t clock = condition->__data.__wrefs & MONOTONIC_CONDITION ? CLOCK_MONOTONIC : CLOCK_REALTIME;
    struct timespec host_deadline = add_ns(deadline, lag_ns(clock));
    return pthread_cond_clockwait(condition, mutex, clock, &host_deadline);
}
