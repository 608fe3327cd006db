/* The cheapest possible LDAP server: it reports success for every bind and search, without any
 * entry. No server on these sockets can be faster. Usage: echo PORT
 *
 * It expects short requests that arrive whole, as `bindery bench search` sends them. */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { THREADS_MAX = 64, EVENTS_MAX = 64, BIND = 0x60, BOUND = 0x61, SEARCH_DONE = 0x65 };

/* Answers one request, and returns whether the connection stays open. */
static int answer(int client) {
    unsigned char request[4096], response[32] = {0x30};
    if (read(client, request, sizeof request) < 6 || request[1] > 0x7f || request[3] > 4) return 0;
    size_t id_bytes = 2 + request[3];
    unsigned char result[] = {request[2 + id_bytes] == BIND ? BOUND : SEARCH_DONE, 7, 10, 1, 0, 4, 0, 4, 0};
    response[1] = id_bytes + sizeof result;
    memcpy(response + 2, request + 2, id_bytes);
    memcpy(response + 2 + id_bytes, result, sizeof result);
    return write(client, response, 2 + response[1]) > 0;
}

static void *serve(void *poll) {
    for (struct epoll_event events[EVENTS_MAX];;)
        for (int left = epoll_wait(*(int *)poll, events, EVENTS_MAX, -1); left-- > 0;)
            if (!answer(events[left].data.fd)) close(events[left].data.fd);
    return NULL;
}

int main(int count, char **arguments) {
    if (count != 2) return 2;
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[1])), {htonl(INADDR_LOOPBACK)}, {0}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1, polls[THREADS_MAX];
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, SOMAXCONN)) return 1;
    long threads = sysconf(_SC_NPROCESSORS_ONLN) < THREADS_MAX ? sysconf(_SC_NPROCESSORS_ONLN) : THREADS_MAX;
    for (long at = 0; at < threads; at++) {
        pthread_t thread;
        polls[at] = epoll_create1(0);
        if (pthread_create(&thread, NULL, serve, &polls[at])) return 1;
    }
    for (long turn = 0;; turn++) {
        struct epoll_event event = {EPOLLIN, {.fd = accept(listener, NULL, NULL)}};
        setsockopt(event.data.fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
        epoll_ctl(polls[turn % threads], EPOLL_CTL_ADD, event.data.fd, &event);
    }
}
