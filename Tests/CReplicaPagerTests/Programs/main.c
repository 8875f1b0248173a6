// Runs one of the test programs: pager-tests PROGRAM [DIRECTORY [SEED [COUNT [VARIANT]]]]

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "pager_programs.h"

int main(int count, char **words) {
    const char *program = count > 1 ? words[1] : "";
    const char *directory = count > 2 ? words[2] : "/tmp";
    unsigned seed = count > 3 ? (unsigned)strtoul(words[3], NULL, 10) : 1;
    int repetitions = count > 4 ? atoi(words[4]) : 20;
    int variant = count > 5 ? atoi(words[5]) : 0;
    if (strcmp(program, "behavior") == 0) return pager_behavior(directory);
    if (strcmp(program, "reads") == 0) return pager_reads(directory);
    if (strcmp(program, "restrictions") == 0) return pager_restrictions(directory);
    if (strcmp(program, "out-of-memory") == 0) return pager_out_of_memory(directory);
    if (strcmp(program, "crashes") == 0) return pager_crashes(directory, seed, repetitions, variant);
    if (strcmp(program, "damage") == 0) return pager_damage(directory, seed, repetitions);
    if (strcmp(program, "torture") == 0) return pager_torture(directory, seed, repetitions, variant);
    if (strcmp(program, "steady") == 0) return pager_steady(directory, seed, repetitions);
    if (strcmp(program, "sizes") == 0) return pager_sizes(directory, seed, repetitions);
    if (strcmp(program, "benchmark") == 0) return pager_benchmark(directory);
    fprintf(stderr, "usage: pager-tests behavior|reads|restrictions|out-of-memory|crashes|damage|torture|steady|sizes"
                    "|benchmark [directory [seed [count [variant]]]]\n");
    return 2;
}
