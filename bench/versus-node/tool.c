// The program in the pods. It is in C, so that it takes little CPU time from the side that is measured.
//   tool serve                         Serves HTTP on port 80. GET /N returns N MiB.
//   tool dns SERVER NAME RATE SECONDS  Sends RATE queries a second, or with 0 keeps 32 in flight, and prints JSON.
//                                      It creates /tmp/sending, and stops early if that file is removed.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MAX_ANSWERS 4000000
#define IN_FLIGHT 32
#define HEADER_BYTES 12
#define SENDING "/tmp/sending"

static double sent_at[1 << 16];
static float latencies_ms[MAX_ANSWERS];
static long answered;

static void quit(int signal) { _exit(0); }
static double seconds(struct timespec *time) { return time->tv_sec + time->tv_nsec / 1e9; }
static int ascending(const void *a, const void *b) { return (*(float *)a > *(float *)b) - (*(float *)a < *(float *)b); }

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_REALTIME, &time);
  return seconds(&time);
}

static int serve(void) {
  static char block[1 << 20];
  int server = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {AF_INET, htons(80)};
  if (bind(server, (void *)&address, sizeof address) || listen(server, 64)) return 1;
  for (;;) {
    char request[2048] = "";
    int client = accept(server, 0, 0);
    recv(client, request, sizeof request - 1, 0);
    long blocks = atol(request + strlen("GET /"));
    dprintf(client, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %ld\r\n\r\n", blocks << 20);
    while (blocks-- > 0 && send(client, block, sizeof block, 0) > 0) {}
    close(client);
  }
}

// Counts only an answer that has a record. Its time is the kernel's, so a wait of this process for a core is left out.
static void receive(int fd) {
  unsigned char answer[512], control[64];
  struct msghdr message = {0, 0, &(struct iovec){answer, sizeof answer}, 1, control, sizeof control};
  if (recvmsg(fd, &message, 0) <= HEADER_BYTES || answer[7] == 0) return;
  double received_at = seconds((void *)CMSG_DATA(CMSG_FIRSTHDR(&message)));
  latencies_ms[answered++] = (received_at - sent_at[answer[0] << 8 | answer[1]]) * 1e3;
}

static int dns(char *server, char *name, double rate, double duration) {
  unsigned char query[300] = {0, 0, 1, 0, 0, 1};
  int size = HEADER_BYTES;
  for (char *label = strtok(name, "."); label; label = strtok(0, "."))
    size += sprintf((char *)query + size, "%c%s", (int)strlen(label), label);
  // The root label, type A and class IN.
  memcpy(query + size, "\0\0\1\0\1", 5);
  size += 5;
  int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  struct sockaddr_in address = {AF_INET, htons(53), {inet_addr(server)}};
  setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &(int){1}, sizeof(int));
  connect(fd, (void *)&address, sizeof address);
  close(creat(SENDING, 0600));
  long sent = 0;
  double start = now(), end = start + duration, next = start;
  // The last answers get one more second.
  for (double time = start; time < end + (answered < sent) && answered < MAX_ANSWERS; time = now()) {
    if (time < end && (rate ? time >= next : sent - answered < IN_FLIGHT)) {
      if (sent % 100 == 0 && access(SENDING, F_OK)) end = time;
      query[0] = sent >> 8;
      query[1] = sent;
      sent_at[sent++ & 0xffff] = now();
      send(fd, query, size, 0);
      // A sender that has fallen behind does not catch up in a burst.
      if (rate) next = (next < time - 0.005 ? time : next) + 1 / rate;
    } else {
      poll(&(struct pollfd){fd, POLLIN}, 1, 1);
    }
    receive(fd);
  }
  unlink(SENDING);
  if (answered == 0) {
    fprintf(stderr, "%s answered none of %ld queries\n", server, sent);
    return 1;
  }
  qsort(latencies_ms, answered, sizeof *latencies_ms, ascending);
  printf("{\"perSecond\":%.0f,\"lost\":%ld,\"p99Ms\":%.2f}\n", answered / (end - start), sent - answered,
         latencies_ms[answered * 99 / 100]);
  return 0;
}

int main(int count, char **args) {
  signal(SIGTERM, quit);
  signal(SIGPIPE, SIG_IGN);
  return count == 6 ? dns(args[2], args[3], atof(args[4]), atof(args[5])) : serve();
}
