/* A program for containers: serves its greeting on port 80, or ends as its argument says. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void end(int signal) {
    (void)signal;
    _exit(0);
}

static int can_write(const char *path) {
    FILE *file = fopen(path, "a");
    if (file == NULL) return 0;
    fputs("hello\n", file);
    return fclose(file) == 0;
}

static void serve(void) {
    struct sockaddr_in all = {.sin_family = AF_INET, .sin_port = htons(80)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&all, sizeof all) != 0 || listen(listener, 8) != 0) perror("port 80");
    for (;;) {
        int client = accept(listener, NULL, NULL);
        if (write(client, "hello\n", 6) != 6) perror("client");
        close(client);
    }
}

int main(int count, char **arguments) {
    struct addrinfo *found = NULL;
    /* The first process of a container ends only by signals that it handles. */
    signal(SIGTERM, end);
    if (count > 1 && strcmp(arguments[1], "fail") == 0) return 7;
    while (count > 1 && strcmp(arguments[1], "hoard") == 0) memset(malloc(1 << 20), 1, 1 << 20);
    printf("user %d\n", (int)getuid());
    printf("root %s\n", can_write("/file") ? "writable" : strerror(errno));
    printf("data %d, tmp %d\n", can_write("/data/greeting"), can_write("/tmp/file"));
    printf("localhost %d\n", getaddrinfo("localhost", NULL, NULL, &found));
    if (getenv("PEER") != NULL) printf("%s %d\n", getenv("PEER"), getaddrinfo(getenv("PEER"), NULL, NULL, &found));
    puts("serves");
    fflush(stdout);
    serve();
}
