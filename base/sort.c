/* sort.c: the least elements so far are a heap with the greatest of them on top (Knuth 5.2.3). A
 * further one that is less takes its place. So most elements of a long array cost one comparison.
 */
#include "base/sort.h"

#include <stdlib.h>
#include <string.h>

struct heap {
    char *elements;
    size_t count, size;
    int (*compare)(const void *, const void *);
};

static void swap(char *one, char *other, size_t size) {
    char spare[64];
    while (size > 0) {
        size_t part = size < sizeof(spare) ? size : sizeof(spare);
        memcpy(spare, one, part);
        memcpy(one, other, part);
        memcpy(other, spare, part);
        one += part;
        other += part;
        size -= part;
    }
}

/* Below `at` all is in order; the element there may be less than what is below it. */
static void sink(const struct heap *heap, size_t at) {
    for (size_t below = 2 * at + 1; below < heap->count; below = 2 * at + 1) {
        char *element = heap->elements + at * heap->size;
        char *greater = heap->elements + below * heap->size, *right = greater + heap->size;
        if (below + 1 < heap->count && heap->compare(right, greater) > 0) {
            greater = right;
            below++;
        }
        if (heap->compare(element, greater) > 0) return;
        swap(element, greater, heap->size);
        at = below;
    }
}

void sort_least(void *elements, size_t count, size_t size, size_t wanted,
                int (*compare)(const void *, const void *)) {
    if (wanted == 0) return;
    if (wanted < count / 4) {
        struct heap heap = {elements, wanted, size, compare};
        char *end = heap.elements + count * size;
        /* In descending input, such as a list of ids from LPUSH, every element would enter. */
        if (compare(end - size, heap.elements) < 0)
            swap(heap.elements, end - wanted * size, wanted * size);
        for (size_t at = wanted / 2; at > 0; at--)
            sink(&heap, at - 1);
        for (char *further = heap.elements + wanted * size; further < end; further += size) {
            if (compare(further, heap.elements) > 0) continue;
            swap(further, heap.elements, size);
            sink(&heap, 0);
        }
        count = wanted;
    }
    qsort(elements, count, size, compare);
}
