package main

import (
	"cmp"
	"context"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// hiddenCompletionCommand is the hidden command that completion scripts call, followed by the words
// of the unfinished command line.
const hiddenCompletionCommand = "__complete"

// completionScripts holds the script for each shell. A script calls this program for every
// completion and treats the output as data, so no name from the cluster is expanded or executed. If
// there is no output, it completes file names.
var completionScripts = map[string]string{
	"bash": `_samsa() {
	local words last word
	read -ra words <<< "${COMP_LINE:0:COMP_POINT}." # the dot keeps an empty last word
	last=${words[${#words[@]}-1]%.}
	words[${#words[@]}-1]=$last
	last=${last%"${last##*[@:=]}"} # bash completes only what follows
	COMPREPLY=()
	while IFS= read -r word; do
		COMPREPLY+=("${word#"$last"}")
	done < <(samsa __complete "${words[@]:1}" 2>/dev/null)
}
complete -o default -F _samsa samsa
`,
	"zsh": `#compdef samsa
_samsa() {
	local -a found
	found=("${(@f)$(samsa __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}")
	if [[ -n "$found" ]]; then compadd -- "$found[@]"; else _files; fi
}
compdef _samsa samsa
`,
	"fish": `function __samsa
	samsa __complete (commandline -opc)[2..] (commandline -ct) 2>/dev/null
end
complete -c samsa -n 'test -n "$(__samsa)"' -f
complete -c samsa -a '(__samsa)'
`,
}

func printCompletionScript(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		script, ok := completionScripts[c.args[0]]
		if !ok {
			return cli.UsageError(fmt.Sprintf("there is no completion for %q; give bash, zsh or fish", c.args[0]))
		}
		_, err := io.WriteString(c.Out, script)
		return err
	}
}

// printCompletions prints the completions of the last word of a command line, one per line.
func printCompletions(ctx context.Context, words []string, out io.Writer) {
	if len(words) == 0 {
		words = []string{""}
	}
	last := words[len(words)-1]
	for _, word := range completionCandidates(ctx, words[:len(words)-1], last) {
		if strings.HasPrefix(word, last) && shellSafeWord.MatchString(word) {
			fmt.Fprintln(out, word)
		}
	}
}

// shellSafeWord matches words that need no quoting in any shell. Other completions are omitted.
var shellSafeWord = regexp.MustCompile(`^[\w./@:#+,-]+$`)

// completionCandidates returns the words that may follow the given ones. prefix is the part of the
// next word that has been typed; the caller filters by it.
func completionCandidates(ctx context.Context, words []string, prefix string) []string {
	if len(words) > 0 && words[0] == "help" {
		return nextCommandWords(words[1:])
	}
	cmd, name, rest := findCommand(words)
	if cmd == nil {
		return nextCommandWords(name)
	}
	var dialer cli.Dialer
	f, _ := cmd.newFlagSet(new(invocation), &dialer)
	args, pendingFlag := parsePartialCommandLine(f, rest)
	switch {
	case pendingFlag == "group":
		return completeArg(ctx, &dialer, "GROUP", args, prefix)
	case pendingFlag != "": // complete the value of a flag
		return flagValueCompletions(f.Lookup(pendingFlag))
	case strings.HasPrefix(prefix, "-"):
		all := []string{"-help"}
		f.VisitAll(func(f *flag.Flag) { all = append(all, "-"+f.Name) })
		return all
	}
	return completeArg(ctx, &dialer, cmd.argPlaceholder(len(args)), args, prefix)
}

func flagValueCompletions(f *flag.Flag) []string {
	if enum, ok := f.Value.(interface{ names() []string }); ok {
		return enum.names()
	}
	if f.Name == "gap" {
		return []string{"none", "1000000000"}
	}
	if f.Name == "at" {
		return []string{"10m", "1h", "24h"}
	}
	if slices.Contains([]string{"from", "until", "to", "before"}, f.Name) {
		return []string{"start", "end", "now", "1h", "24h"}
	}
	return nil
}

// nextCommandWords returns the next word of each command name that begins with the given words.
func nextCommandWords(words []string) []string {
	var all []string
	for _, cmd := range append(commands, command{name: "help"}) {
		name := strings.Fields(cmd.name)
		if len(name) > len(words) && slices.Equal(name[:len(words)], words) && !slices.Contains(all, name[len(words)]) {
			all = append(all, name[len(words)])
		}
	}
	return all
}

// parsePartialCommandLine sets the flags in an unfinished command line and returns the positional
// arguments. If the last flag has no value yet, pendingFlag is its name.
func parsePartialCommandLine(f *flagSet, words []string) (args []string, pendingFlag string) {
	for _, word := range words {
		name, value, given := strings.Cut(strings.TrimLeft(word, "-"), "=")
		known := f.Lookup(name)
		switch {
		case pendingFlag != "":
			_ = f.Set(pendingFlag, word) // completion ignores invalid values
			pendingFlag = ""
		case !strings.HasPrefix(word, "-"):
			args = append(args, word)
		case given:
			_ = f.Set(name, value)
		case known != nil && !isBoolFlag(known):
			pendingFlag = name
		}
	}
	return args, pendingFlag
}

func isBoolFlag(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// argPlaceholder returns the placeholder, such as TOPIC, of the positional argument at the given
// index, or "" if the command takes none there.
func (cmd command) argPlaceholder(at int) string {
	fields := strings.Fields(cmd.argsSynopsis)
	if at >= len(fields) && len(fields) > 0 && strings.Contains(fields[len(fields)-1], "...") {
		at = len(fields) - 1
	}
	if at >= len(fields) {
		return ""
	}
	return strings.Trim(fields[at], "[].")
}

// completeArg returns the possible values of an argument of the given kind. It returns nil if it
// needs the cluster and cannot reach it.
func completeArg(ctx context.Context, dialer *cli.Dialer, kind string, args []string, prefix string) (all []string) {
	if kind == "SHELL" {
		return []string{"bash", "zsh", "fish"}
	}
	if words, ok := aclKeywords[kind]; ok {
		return words
	}
	if kind == "NAME" {
		kind = aclNamePlaceholder(args)
	}
	if !slices.Contains([]string{"PRINCIPAL", "TOPIC", "PARTITION", "BROKER", "GROUP", "MEMBER", "TRANSACTION", "LETTER", "JOB"}, kind) {
		return nil
	}
	const timeout = 2 * time.Second // the user is waiting at the prompt
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := dialer.Dial(ctx, new(cli.Console), timeout)
	if err != nil {
		return nil
	}
	defer func() { _ = client.Close() }()
	switch kind {
	case "TOPIC", "PARTITION":
		return completeTopicOrPartition(client, prefix, kind == "PARTITION")
	case "BROKER":
		listed := prefix[:strings.LastIndex(prefix, ",")+1]
		for _, b := range client.Cluster().Brokers {
			if id := fmt.Sprint(b.ID); !slices.Contains(strings.Split(listed, ","), id) {
				all = append(all, listed+id)
			}
		}
	case "PRINCIPAL":
		p, _ := client.Permissions(ctx)
		return completePrincipals(p, prefix)
	case "GROUP":
		all, _ = client.Groups(ctx)
	case "MEMBER":
		info, _ := client.Group(args[0]).Info(ctx)
		for _, m := range info.Members {
			all = append(all, cmp.Or(m.InstanceID, m.ID))
		}
	case "TRANSACTION":
		open, _ := client.Transactions(ctx)
		for _, t := range open {
			all = append(all, t.ID)
		}
	case "JOB":
		page, _ := jobs.List(ctx, client, args[0], jobs.Query{})
		for _, j := range page.Jobs {
			all = append(all, j.Name)
		}
	case "LETTER":
		for l, err := range handle.NewestLetters(ctx, client, args[0]) {
			if err != nil || len(all) == 100 {
				break
			}
			all = append(all, l.ID())
		}
	}
	return all
}

// completeTopicOrPartition returns the topics that begin with prefix. It returns a topic's partitions once
// prefix has a slash or, if a partition is required, matches no other topic.
func completeTopicOrPartition(client *samsa.Client, prefix string, needsPartition bool) (all []string) {
	topic, _, hasSlash := strings.Cut(prefix, "/")
	if !hasSlash {
		topics := slices.DeleteFunc(unexported.KnownTopics(client), func(name string) bool { return !strings.HasPrefix(name, prefix) })
		if !needsPartition || len(topics) != 1 {
			return topics
		}
		topic = topics[0]
	}
	for _, p := range unexported.KnownPartitions(client, topic) {
		all = append(all, namedPartition{p, topic}.String())
	}
	return all
}
