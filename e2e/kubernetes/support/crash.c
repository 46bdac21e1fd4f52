/* Preloaded into the programs of an image, to end each of them 20 seconds after its start. */
#include <signal.h>
#include <unistd.h>

static void crash(int signal_number) {
  static const char message[] = "injected crash\n";
  (void)signal_number;
  (void)!write(STDERR_FILENO, message, sizeof message - 1);
  _exit(70);
}

/* The first process of a container ignores any signal for which it has no handler. */
__attribute__((constructor)) static void schedule_crash(void) {
  signal(SIGALRM, crash);
  alarm(20);
}
