// Preloaded into a host, this shifts its wall clock by CLOCK_SHIFT seconds.
// Debian's libfaketime would make Python's time.sleep fail.

#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long shift;

__attribute__((constructor)) static void read_shift(void) {
    shift = atol(getenv("CLOCK_SHIFT"));
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        time->tv_sec += shift;
    }
    return result;
}
