/* test_shell.c: files and other programs. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

Test(admin_shell, replaces_a_file_privately) {
    char directory[] = "/tmp/hamok-files-XXXXXX";
    const char *path = formatted("%s/password", mkdtemp(directory));
    cr_expect_null(secret_read_file(path));
    file_replace(path, BYTES("old\n"));
    file_replace(path, BYTES("new\r\n\n"));
    cr_expect_str_eq(secret_read_file(path), "new");
    struct stat status;
    cr_expect(stat(path, &status) == 0 && (status.st_mode & 0777) == 0600);
    cr_expect(unlink(path) == 0 && rmdir(directory) == 0);
}

Test(admin_shell, returns_output_and_status) {
    struct buffer output = {0};
    cr_expect_eq(program_run((const char *[]){"sh", "-c", "echo hi; exit 3", NULL}, &output), 3);
    cr_expect(text_is(buffer_bytes(&output), "hi\n"));
    buffer_clear(&output);
}
