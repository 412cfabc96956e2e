/* machine.c: see machine.h. */
#include "tests/harness/machine.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <net/if.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/check.h"

/* --- network --------------------------------------------------------------------------------- */

const char machine_address[] = "10.20.30.40";

static void change_interface(int fd, unsigned long what, struct ifreq *request, const char *name) {
    snprintf(request->ifr_name, sizeof(request->ifr_name), "%s", name);
    cr_assert_eq(ioctl(fd, what, request), 0, "%s", strerror(errno));
}

/* Alone, without the net around it. */
static void add_address(int fd, const char *name, const char *text) {
    struct ifreq request = {0};
    struct sockaddr_in address = {.sin_family = AF_INET}, mask = address;
    cr_assert_eq(inet_pton(AF_INET, text, &address.sin_addr), 1);
    mask.sin_addr.s_addr = ~0u;
    memcpy(&request.ifr_addr, &address, sizeof(address));
    change_interface(fd, SIOCSIFADDR, &request, name);
    memcpy(&request.ifr_netmask, &mask, sizeof(mask));
    change_interface(fd, SIOCSIFNETMASK, &request, name);
}

void machine_own_network(void) {
    if (unshare(CLONE_NEWNET) != 0) cr_skip_test("this user can't have a network of its own");
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    cr_assert_geq(fd, 0);
    struct ifreq request = {.ifr_flags = IFF_UP | IFF_LOOPBACK};
    change_interface(fd, SIOCSIFFLAGS, &request, "lo");
    add_address(fd, "lo:1", machine_address);
    close(fd);
}

void machine_set(const char *path, const char *value) {
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file, "%s: %s", path, strerror(errno));
    cr_assert_geq(fputs(value, file), 0);
    cr_assert_eq(fclose(file), 0, "%s: %s", path, strerror(errno));
}

/* --- names ----------------------------------------------------------------------------------- */

/* In the place of a file of the machine's. */
static void put_over(const char *path, const char *text) {
    char own[] = "/tmp/hamok-names-XXXXXX";
    int fd = mkostemp(own, O_CLOEXEC);
    cr_assert_geq(fd, 0);
    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    cr_assert_eq(fchmod(fd, 0644), 0);
    close(fd);
    bool done = unshare(CLONE_NEWNS) == 0 &&
                mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
                mount(own, path, NULL, MS_BIND, NULL) == 0;
    cr_assert_eq(unlink(own), 0); /* It stays where it is mounted. */
    if (!done) cr_skip_test("this user can't have names of its own");
}

void machine_own_names(const char *hosts) {
    put_over("/etc/hosts", hosts);
}

int machine_silent_name_server(void) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(53), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    cr_assert_geq(fd, 0);
    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0, "%s", strerror(errno));
    put_over("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n");
    return fd;
}

/* --- system calls ---------------------------------------------------------------------------- */

void machine_deny_family(int family) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_socket, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (unsigned)family, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EAFNOSUPPORT),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {COUNT_OF(steps), steps};
    cr_assert_eq(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    cr_assert_eq(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0, "%s", strerror(errno));
    cr_assert_eq(socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0), -1);
}
