// `bad-link DEVICE DELAY_MS LOSS_PERCENT PACKET_BYTES_MAX`: creates a tun device that drops or
// delays the packets routed to it, and then continues in the background. Not every kernel has
// netem. The device has no segmentation offload, so it sees packets as a real wire would.

#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { MTU = 1500, QUEUE_PACKETS_MAX = 4096 };

// All packets have the same delay, so they are due in the order of their arrival.
static struct packet { long long due_ms; int size; char data[MTU]; } queue[QUEUE_PACKETS_MAX];

static long long now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000LL + time.tv_nsec / 1000000;
}

static int relay(int tun, int delay_ms, int loss_percent, int packet_bytes_max) {
  for (unsigned head = 0, tail = 0;;) {
    struct packet *first = &queue[head % QUEUE_PACKETS_MAX];
    int wait_ms = head == tail ? -1 : first->due_ms - now_ms();
    if (head != tail && wait_ms <= 0) {
      if (write(tun, first->data, first->size) < 0) return 1;
      head++;
    } else if (poll(&(struct pollfd){tun, POLLIN}, 1, wait_ms) > 0) {
      struct packet packet = {.due_ms = now_ms() + delay_ms};
      packet.size = read(tun, packet.data, MTU);
      if (packet.size < 0) return 1;
      if (packet.size > packet_bytes_max || random() % 100 < loss_percent) continue;
      // Like a router, the relay drops a packet if its queue is full.
      if (tail - head < QUEUE_PACKETS_MAX) queue[tail++ % QUEUE_PACKETS_MAX] = packet;
    }
  }
}

int main(int argc, char **argv) {
  if (argc != 5) {
    fputs("usage: bad-link DEVICE DELAY_MS LOSS_PERCENT PACKET_BYTES_MAX\n", stderr);
    return 1;
  }
  struct ifreq device = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(device.ifr_name, argv[1], IFNAMSIZ - 1);
  int tun = open("/dev/net/tun", O_RDWR);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &device) || daemon(0, 0)) {
    perror("bad-link can't create a device with /dev/net/tun");
    return 1;
  }
  srandom(now_ms());
  return relay(tun, atoi(argv[2]), atoi(argv[3]), atoi(argv[4]));
}
