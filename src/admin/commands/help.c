/* help.c: `hamok help`, which also prints the sources of the man page and the bash completion. The
 * format is that of the tools: see src/tools/README.md. */
#include <stdio.h>

#include "src/admin/client/target.h"
#include "src/admin/commands.h"
#include "src/admin/terminal.h"

static const char *synopsis(const char *name, const char *rest) {
    return rest == NULL ? name : formatted("%s %s", name, rest);
}

static void print_options(const struct option_row *row) {
    for (; row != NULL && row->name != NULL; row++)
        printf("  %-22s  %s%s\n",
               synopsis(row->alias == NULL ? row->name : formatted("%s, %s", row->alias, row->name),
                        row->value),
               row->help, row->variable == NULL ? "" : formatted(" (%s)", row->variable));
}

static void print_command(const char *before, const struct command *command) {
    printf("%shamok %s%s\n", before, synopsis(command->name, command->arguments),
           command->options == NULL ? "" : " [OPTION...]");
    print_options(command->options);
    printf("\n%s", command->details);
}

static void print_overview(void) {
    puts("hamok: administers a Hamok cluster.\n\nusage: hamok COMMAND [ARGUMENT...] [OPTION...]");
    for (size_t i = 0; commands[i] != NULL; i++)
        printf("  %-22s  %s\n", synopsis(commands[i]->name, commands[i]->arguments),
               commands[i]->summary);
    puts("\nThese options may come before or after any command:");
    print_options(target_options);
    print_options(general_options);
    puts("\nWithout --setup, --url, --socket or their variables, it uses ./hamok-setup, or else -h"
         "\nand -p, or else a local node's admin socket. Without those, status, cli and backup use"
         "\nlocalhost:6379. The password comes from the set-up, REDISCLI_AUTH or VALKEYCLI_AUTH.");
}

static void print_option_names(const struct option_row *row) {
    for (; row != NULL && row->name != NULL; row++)
        printf(" %s", row->name);
}

/* In the script, `command` has the words of a command's name that have been typed so far. */
static void print_completion(void) {
    printf("# bash completion for hamok\n_hamok() {\n    local word name command='' words='");
    print_option_names(target_options);
    print_option_names(general_options);
    printf("'\n    local commands=(");
    for (size_t i = 0; commands[i] != NULL; i++)
        printf(" '%s'", commands[i]->name);
    puts(" )\n    for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n"
         "        for name in \"${commands[@]}\"; do\n"
         "            [[ \"$name \" == \"${command#help }$word \"* ]] || continue\n"
         "            command+=\"$word \"\n            break\n"
         "        done\n    done\n    case $command in");
    for (size_t i = 0; commands[i] != NULL; i++) {
        printf("    '%s ') words+='", commands[i]->name);
        print_option_names(commands[i]->options);
        puts("' ;;");
    }
    printf("    esac\n    word=${COMP_WORDS[COMP_CWORD]}\n    if [[ $word != -* ]]; then\n"
           "        [[ '");
    for (const struct option_row *row = target_options; row->name != NULL; row++)
        if (row->value != NULL) printf(" %s", synopsis(row->name, row->alias));
    puts(" ' != *\" ${COMP_WORDS[COMP_CWORD-1]} \"* ]] || return 0\n"
         "        words='' command=${command#help }\n"
         "        for name in \"${commands[@]}\"; do\n"
         "            [[ $name == \"$command\"* ]] || continue\n"
         "            name=${name#\"$command\"}\n"
         "            [[ \"$words \" == *\" ${name% *} \"* ]] || words+=\" ${name% *}\"\n"
         "        done\n    fi\n"
         "    mapfile -t COMPREPLY < <(compgen -W \"$words\" -- \"$word\")\n}\n"
         "complete -o default -F _hamok hamok");
}

/* One word also describes the commands that begin with it. */
static void print_topic(const char *topic) {
    const char *before = "usage: ";
    for (size_t i = 0; commands[i] != NULL; i++) {
        if (strcmp(commands[i]->name, topic) != 0 && !commands_is_in_group(commands[i], topic))
            continue;
        print_command(before, commands[i]);
        before = "\nusage: ";
    }
    if (before[0] != '\n') commands_fail(topic);
}

static int run(const struct invocation *invocation) {
    const char *topic = invocation->count == 0 ? NULL : invocation->arguments[0];
    if (topic == NULL) {
        print_overview();
    } else if (strcmp(topic, "completion") == 0) {
        print_completion();
    } else if (strcmp(topic, "all") == 0) {
        print_overview();
        for (size_t i = 0; commands[i] != NULL; i++)
            print_command("\n", commands[i]);
    } else {
        print_topic(invocation->count == 1 ? topic
                                           : formatted("%s %s", topic, invocation->arguments[1]));
    }
    return 0;
}

const struct command help_command = {
    .name = "help",
    .arguments = "[COMMAND]",
    .summary = "describe a command",
    .details = "Describes a command. \"hamok help all\" describes all of them, and\n"
               "\"hamok help completion\" prints the completion for bash.\n",
    .arguments_max = 2,
    .run = run,
};
