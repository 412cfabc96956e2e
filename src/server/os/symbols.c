/* symbols.c: see symbols.h. */
#include "src/server/os/symbols.h"

#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"

/* Empty on failure. The link leads to the running program even after an upgrade has replaced it. */
static struct bytes map_program(void) {
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return (struct bytes){0};
    struct stat status;
    void *data = MAP_FAILED;
    if (fstat(fd, &status) == 0)
        data = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    close(fd);
    return data == MAP_FAILED ? (struct bytes){0} : bytes_of(data, (size_t)status.st_size);
}

/* NULL unless the range lies within the file. */
static const void *range_of(struct bytes file, uint64_t offset, uint64_t size) {
    return offset < file.size && size <= file.size - offset ? file.data + offset : NULL;
}

/* The first object is the program itself. */
static int note_base(struct dl_phdr_info *object, size_t size, void *base) {
    (void)size;
    *(uintptr_t *)base = object->dlpi_addr;
    return 1;
}

struct symbols symbols_open(void) {
    struct symbols symbols = {0};
    struct bytes file = map_program();
    const ElfW(Ehdr) *header = range_of(file, 0, sizeof(*header));
    if (header == NULL || memcmp(header->e_ident, ELFMAG, SELFMAG) != 0) return symbols;
    const ElfW(Shdr) *sections =
        range_of(file, header->e_shoff, header->e_shnum * sizeof(*sections));
    for (size_t i = 0; sections != NULL && i < header->e_shnum; i++) {
        if (sections[i].sh_type != SHT_SYMTAB || sections[i].sh_link >= header->e_shnum) continue;
        const ElfW(Shdr) *names = &sections[sections[i].sh_link];
        symbols.table = range_of(file, sections[i].sh_offset, sections[i].sh_size);
        symbols.names = range_of(file, names->sh_offset, names->sh_size);
        bool is_whole = symbols.table != NULL && symbols.names != NULL;
        symbols.count = is_whole ? sections[i].sh_size / sizeof(*symbols.table) : 0;
    }
    (void)dl_iterate_phdr(note_base, &symbols.base);
    return symbols;
}

const char *symbols_find(const struct symbols *symbols, uintptr_t address, uintptr_t *offset) {
    for (size_t i = 0; i < symbols->count; i++) {
        const ElfW(Sym) *symbol = &symbols->table[i];
        *offset = address - symbols->base - symbol->st_value;
        if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC && *offset < symbol->st_size)
            return symbols->names + symbol->st_name;
    }
    return NULL;
}
