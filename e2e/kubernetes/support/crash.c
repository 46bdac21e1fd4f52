/* Preloaded into the programs of an image, to end each of them 20 seconds after its start. */
#include <signal.h>
#include <unistd.h>

static void crash(int) {
  static const char message[] = "injected crash\n";
  (void)!write(STDERR_FILENO, message, sizeof message - 1);
  _exit(70);
}

/* The first process of a container ignores any signal for which it has no handler. */
[[gnu::constructor]] static void schedule_crash() {
  signal(SIGALRM, crash);
  alarm(20);
}
