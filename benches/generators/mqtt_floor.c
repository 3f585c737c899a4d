// The least that the kernel takes for idle MQTT clients: one thread replies to each packet by its first byte.
// It keeps no sessions and has no timers.
//
// usage: mqtt_floor      Its standard input is the listening socket.
#include <err.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CONNECT = 0x10, SUBSCRIBE = 0x82, PINGREQ = 0xc0 };

static void watch(int epoll, int socket) {
  struct epoll_event event = {.events = EPOLLIN, .data.fd = socket};
  if (socket < 0 || epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &event)) err(1, "cannot take a connection");
}

static void reply(int socket) {
  unsigned char packet[512];
  switch (read(socket, packet, sizeof packet) > 0 ? packet[0] : 0) {
    case CONNECT: send(socket, "\x20\2\0\0", 4, MSG_NOSIGNAL); break;
    case SUBSCRIBE: send(socket, "\x90\3\0\1\0", 5, MSG_NOSIGNAL); break;
    case PINGREQ: send(socket, "\xd0\0", 2, MSG_NOSIGNAL); break;
    default: close(socket);
  }
}

int main(void) {
  int epoll = epoll_create1(0);
  watch(epoll, STDIN_FILENO);
  for (struct epoll_event events[64];;) {
    for (int at = epoll_wait(epoll, events, 64, -1) - 1; at >= 0; at--) {
      if (events[at].data.fd == STDIN_FILENO) watch(epoll, accept(STDIN_FILENO, NULL, NULL));
      else reply(events[at].data.fd);
    }
  }
}
