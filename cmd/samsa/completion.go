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

	"github.com/samsalog/samsa/service/handle"
)

// completeVerb begins a call from a shell. The words of the unfinished command line follow.
const completeVerb = "__complete"

// scripts have the shells call this program for each completion. The answer is data to them: no name
// from the cluster is expanded or run. If there is no answer, they complete names of files.
var scripts = map[string]string{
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

func completion(*flags) func(*call) error {
	return func(c *call) error {
		script, ok := scripts[c.args[0]]
		if !ok {
			return misuse(fmt.Sprintf("there is no completion for %q; give bash, zsh or fish", c.args[0]))
		}
		_, err := io.WriteString(c.out, script)
		return err
	}
}

// complete prints what the last word of a command line may become, one a line.
func complete(ctx context.Context, words []string, out io.Writer) {
	if len(words) == 0 {
		words = []string{""}
	}
	last := words[len(words)-1]
	for _, word := range choices(ctx, words[:len(words)-1], last) {
		if strings.HasPrefix(word, last) && simple.MatchString(word) {
			fmt.Fprintln(out, word)
		}
	}
}

// simple are words that no shell needs to quote. Others are left out.
var simple = regexp.MustCompile(`^[\w./@:#+-]+$`)

// choices returns what may follow some words. The word that follows begins with start.
func choices(ctx context.Context, words []string, start string) []string {
	cmd, name, rest := find(words)
	if cmd == nil {
		return verbs(name)
	}
	var net network
	f, _ := cmd.flags(new(call), &net)
	args, open := sortOut(f, rest)
	switch {
	case open != "": // the value of a flag
		return map[string][]string{"from": places, "until": places, "to": places}[open]
	case strings.HasPrefix(start, "-"):
		all := []string{"-help"}
		f.VisitAll(func(f *flag.Flag) { all = append(all, "-"+f.Name) })
		return all
	}
	return net.names(ctx, cmd.kind(len(args)), args)
}

var places = []string{"start", "end", "now", "1h", "24h"}

// verbs returns the next word of the commands that begin with some words.
func verbs(words []string) []string {
	var all []string
	for _, cmd := range append(commands, command{name: "help"}) {
		name := strings.Fields(cmd.name)
		if len(name) > len(words) && slices.Equal(name[:len(words)], words) && !slices.Contains(all, name[len(words)]) {
			all = append(all, name[len(words)])
		}
	}
	return all
}

// sortOut sets the flags in a part of a command line, and returns the other words. If the last flag has
// no value yet, open is its name.
func sortOut(f *flags, words []string) (args []string, open string) {
	for _, word := range words {
		name, value, given := strings.Cut(strings.TrimLeft(word, "-"), "=")
		known := f.Lookup(name)
		switch {
		case open != "":
			_ = f.Set(open, word) // a bad value is the user's mistake
			open = ""
		case !strings.HasPrefix(word, "-"):
			args = append(args, word)
		case given:
			_ = f.Set(name, value)
		case known != nil && !isBool(known):
			open = name
		}
	}
	return args, open
}

func isBool(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// kind returns the name of an argument, such as TOPIC; empty: there is none at that place.
func (cmd command) kind(at int) string {
	fields := strings.Fields(cmd.args)
	if at >= len(fields) && len(fields) > 0 && strings.Contains(fields[len(fields)-1], "...") {
		at = len(fields) - 1
	}
	if at >= len(fields) {
		return ""
	}
	return strings.Trim(fields[at], "[].")
}

// names returns the names of one kind. Without a cluster there are none.
func (n *network) names(ctx context.Context, kind string, args []string) (all []string) {
	if kind == "SHELL" {
		return []string{"bash", "zsh", "fish"}
	}
	if !slices.Contains([]string{"TOPIC", "GROUP", "MEMBER", "LETTER"}, kind) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a person waits
	defer cancel()
	client, err := n.dial(ctx)
	if err != nil {
		return nil
	}
	defer func() { _ = client.Close() }()
	switch kind {
	case "TOPIC":
		return client.Topics()
	case "GROUP":
		all, _ = client.Groups(ctx)
	case "MEMBER":
		info, _ := client.Group(args[0]).Info(ctx)
		for _, m := range info.Members {
			all = append(all, cmp.Or(m.InstanceID, m.ID))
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
