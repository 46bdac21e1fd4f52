/* Preloaded into a broker, to slow down its disk and to shift its wall clock. See process.py.
 *
 * Rust's standard library, RocksDB and the JVM make these calls through the C library. Millrace
 * makes two kinds of reads through rustix, which bypasses it; see `bypass_page_cache`.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* The layout of the control file, which the test changes while the process runs. */
struct faults {
  _Atomic int64_t sync_delay_ms;
  _Atomic int64_t run_sync_delay_ms;
  _Atomic int64_t read_delay_ms;
  _Atomic int64_t clock_offset_s;
};

constexpr int64_t DELAY_STEP_MS = 10;
/* The wall clock passed this value in 2001, and no monotonic clock reaches it. */
constexpr time_t MIN_WALL_CLOCK_S = 1'000'000'000;

/* The constructors of other libraries may call this one before its own constructor has run. */
static struct faults no_faults;
static struct faults *faults = &no_faults;
static typeof(clock_gettime) *next_clock_gettime;
static struct sockaddr_in source_address;

[[noreturn]] static void fail(const char *action) {
  perror(action);
  abort();
}

/* Makes the reads fail that Millrace uses to take bytes from the page cache (preadv2) and to fill
 * it (sendfile). It then falls back to pread, as it does for bytes that are not cached. Evicting
 * the files is not enough, because a failed preadv2 starts the kernel's readahead. */
static void bypass_page_cache() {
  struct sock_filter instructions[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_preadv2, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_sendfile, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EOPNOTSUPP),
  };
  struct sock_fprog filter = {sizeof instructions / sizeof *instructions, instructions};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter))
    fail("cannot install the seccomp filter");
}

[[gnu::constructor]] static void initialize() {
  next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");

  int file = open(getenv("FAULTS_FILE"), O_RDONLY);
  void *mapping = mmap(nullptr, sizeof *faults, PROT_READ, MAP_SHARED, file, 0);
  if (mapping == MAP_FAILED) fail("cannot map FAULTS_FILE");
  close(file);
  faults = mapping;

  const char *host = getenv("FAULTS_SOURCE_HOST");
  if (host && inet_aton(host, &source_address.sin_addr)) source_address.sin_family = AF_INET;
  if (getenv("FAULTS_BYPASS_PAGE_CACHE")) bypass_page_cache();
}

/* Reads the delay again after each step, so that a repair also releases the calls that hang. */
static void delay(_Atomic int64_t *delay_ms) {
  for (int64_t waited_ms = 0; waited_ms < *delay_ms; waited_ms += DELAY_STEP_MS)
    usleep(DELAY_STEP_MS * 1000);
}

int fsync(int file) {
  delay(&faults->sync_delay_ms);
  return syscall(SYS_fsync, file);
}

static bool is_sealed_run(int file) {
  char link[32], path[PATH_MAX] = {};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/families/runs/");
}

int fdatasync(int file) {
  if (faults->run_sync_delay_ms && is_sealed_run(file)) delay(&faults->run_sync_delay_ms);
  delay(&faults->sync_delay_ms);
  return syscall(SYS_fdatasync, file);
}

ssize_t pread64(int file, void *buffer, size_t size, off64_t offset) {
  delay(&faults->read_delay_ms);
  return syscall(SYS_pread64, file, buffer, size, offset);
}

ssize_t pread(int file, void *buffer, size_t size, off_t offset) {
  return pread64(file, buffer, size, offset);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result =
      next_clock_gettime ? next_clock_gettime(clock, now) : syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
    now->tv_sec += faults->clock_offset_s;
  return result;
}

int gettimeofday(struct timeval *restrict result, void *restrict) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *result = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}

/* RocksDB computes deadlines from the shifted clock, and the kernel compares them with the real
 * one. A condition variable does not reveal its clock, but the size of the deadline does. */
int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline) {
  if (deadline->tv_sec < MIN_WALL_CLOCK_S)
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, deadline);

  struct timespec real = {deadline->tv_sec - faults->clock_offset_s, deadline->tv_nsec};
  return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, &real);
}

/* Connects from the broker's own address, by which a proxy tells the brokers apart. */
int connect(int socket, const struct sockaddr *address, socklen_t size) {
  if (source_address.sin_family == AF_INET && address->sa_family == AF_INET)
    bind(socket, (struct sockaddr *)&source_address, sizeof source_address);
  return syscall(SYS_connect, socket, address, size);
}
