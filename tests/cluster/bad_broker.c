/* Makes a test build of the broker misbehave, through LD_PRELOAD. Compile it with one of:
 *   -DBAD_mute      it is ready, but sends no confirm to clients without TLS. With -DMUTED=1,2,3 it drops what has these
 *                   bytes instead
 *   -DBAD_crashing  it ends 30 seconds after each start */
#define _GNU_SOURCE
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#ifdef BAD_crashing
static void crash(int number) { _exit(128 + number); }

/* The first process of a container ignores signals without a handler. */
__attribute__((constructor)) static void start(void) {
  signal(SIGALRM, crash);
  alarm(30);
}
#endif

#ifdef BAD_mute
/* The size, class and method of a frame with basic.ack. */
#ifndef MUTED
#define MUTED 0, 0, 0, 13, 0, 60, 0, 80
#endif
static const char ACK[] = {MUTED};

ssize_t send(int socket, const void *bytes, size_t length, int flags) {
  if (memmem(bytes, length, ACK, sizeof ACK)) return length;
  return syscall(SYS_sendto, socket, bytes, length, flags, NULL, 0);
}

/* A short write is allowed, so a socket gets one piece at a time. */
ssize_t writev(int file, const struct iovec *pieces, int count) {
  int type;
  socklen_t size = sizeof type;
  if (getsockopt(file, SOL_SOCKET, SO_TYPE, &type, &size) == 0)
    for (int at = 0; at < count; at++)
      if (pieces[at].iov_len > 0) return send(file, pieces[at].iov_base, pieces[at].iov_len, MSG_NOSIGNAL);
  return syscall(SYS_writev, file, pieces, count);
}
#endif
