package main

import (
	"context"
	"errors"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// A command is one verb of the program.
type command struct {
	name  string
	args  string // as in the usage; brackets mean that they may be left out, dots that there may be more
	about string
	is    trait
	// define adds the command's flags, and returns what the command does.
	define func(f *flags) func(*call) error
}

// flags are the flags of one command.
type flags = flag.FlagSet

// A trait is what a command has in common with others. Traits are added up.
type trait int

const (
	dials trait = 1 << iota // it works on a cluster, not on a directory
	asks                    // it asks a person before it makes a change
)

var commands = []command{
	{"status", "", "show the brokers, and partitions in trouble", dials, status},
	{"balance", "", "spread the leaders of partitions again, after brokers were restarted", dials | asks, balance},
	{"broker remove", "BROKER", "forget a broker that is gone for good", dials | asks, removeBroker},
	{"topic list", "", "list the topics", dials, listTopics},
	{"topic show", "TOPIC", "show the partitions of a topic", dials, showTopic},
	{"topic create", "TOPIC", "create a topic", dials, createTopic},
	{"topic alter", "TOPIC", "change a topic, or add partitions", dials | asks, alterTopic},
	{"topic delete", "TOPIC", "delete a topic with all its records", dials | asks, deleteTopic},
	{"group list", "", "list the consumer groups", dials, listGroups},
	{"group show", "GROUP", "show the members of a group, and how far it has read", dials, showGroup},
	{"group reset", "GROUP [TOPIC...]", "let a group read again, or skip records", dials | asks, resetGroup},
	{"group evict", "GROUP MEMBER", "give the partitions of a member that hangs to the others", dials | asks, evictMember},
	{"group delete", "GROUP", "delete a group with its offsets", dials | asks, deleteGroup},
	{"dead list", "GROUP", "list the newest dead letters of a group", dials, listLetters},
	{"dead show", "GROUP LETTER", "show a dead letter with its value", dials, showLetter},
	{"dead send-back", "GROUP [LETTER...]", "let the group handle dead letters again", dials | asks, sendBack},
	{"dead drop", "GROUP [LETTER...]", "delete dead letters", dials | asks, dropLetters},
	{"produce", "TOPIC", "send each line of the input as a record", dials, produce},
	{"consume", "TOPIC", "print the records of a topic", dials, consume},
	{"dump", "DIR", "print the records in the directory of a partition, or in one segment or *.truncated file", 0, dump},
	{"verify", "DIR", "check every byte of a partition, or of a stopped broker", 0, verify},
	{"repair", "DIR", "give up the damaged part of a partition of a stopped broker", asks, repair},
	{"completion", "SHELL", "print a script that completes commands in bash, zsh or fish", 0, completion},
}

// A call is one run of a command.
type call struct {
	console
	json   bool
	yes    bool
	args   []string        // without flags
	life   context.Context // ends with an interrupt
	ctx    context.Context // ends after -timeout too
	cancel context.CancelFunc
	limit  time.Duration
	client *samsa.Client // nil for a command on a directory
	work   *progress     // nil: no person looks at it
}

// restart gives the call its whole time again.
func (c *call) restart() {
	if c.cancel != nil {
		c.cancel()
	}
	c.ctx, c.cancel = context.WithTimeout(c.life, c.limit)
}

// A misuse is an error in the command line.
type misuse string

func (m misuse) Error() string { return string(m) }

// A problem is an answer that a person should look at.
type problem string

func (p problem) Error() string { return string(p) }

// errChange marks the error of a change that may have happened.
var errChange = errors.New("the change may or may not have happened: look, and repeat the command")

// run runs the command in args, and returns the exit code of the program.
func run(ctx context.Context, args []string, con console) int {
	if len(args) > 0 && args[0] == completeVerb {
		complete(ctx, args[1:], con.out)
		return 0
	}
	if len(args) > 0 && args[0] == "help" {
		args = append([]string{"-help"}, args[1:]...)
	}
	cmd, words, rest := find(args)
	switch {
	case cmd != nil:
		return con.fail(cmd.run(ctx, rest, con))
	case len(args) == 0 || slices.ContainsFunc(args, isHelp):
		usage(con.out)
		return 0
	}
	for _, arg := range rest {
		if name, ok := flagName(arg); ok && anyFlag(name) == nil {
			return con.fail(misuse(fmt.Sprintf("no command has the flag -%s; samsa COMMAND -help lists the flags", name)))
		}
	}
	if len(words) == 0 {
		return con.fail(misuse("the command is missing; samsa help lists them"))
	} else if more := verbs(words[:1]); len(more) > 0 {
		return con.fail(misuse(fmt.Sprintf("samsa %s does one of these: %s; samsa help explains them", words[0], strings.Join(more, ", "))))
	}
	return con.fail(misuse(fmt.Sprintf("%q is no command; samsa help lists them", strings.Join(words, " "))))
}

func (cmd command) run(ctx context.Context, args []string, con console) error {
	c := &call{console: con, life: ctx}
	var net network
	f, work := cmd.flags(c, &net)
	var err error
	if c.args, err = cmd.parse(f, args); errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(con.out, "usage: samsa %s [flags]: %s\n\n", cmd.usage(), cmd.about)
		f.SetOutput(con.out)
		f.PrintDefaults()
		return nil
	} else if err != nil {
		return err
	}
	c.restart()
	defer func() { c.cancel() }()
	c.follow()
	defer c.work.hide()
	c.warnOctalFlags(f, args)
	if cmd.is&dials == 0 {
		return work(c)
	}
	net.waits = func() { c.show("no broker answers at %s; trying for %v", net.addrs, c.limit) }
	if c.client, err = net.dial(c.ctx); err != nil {
		return err
	}
	err = work(c)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w\nthe cluster did not answer within %v; samsa status shows which brokers are away", err, c.limit)
	}
	return errors.Join(err, c.client.Close())
}

// flags returns all flags of a command, and what it does. They fill in the call and the network.
func (cmd command) flags(c *call, net *network) (*flags, func(*call) error) {
	f := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	f.BoolVar(&c.json, "json", false, "print one JSON object a line")
	work := cmd.define(f)
	if cmd.is&dials != 0 {
		f.DurationVar(&c.limit, "timeout", 15*time.Second, "`time` to wait for the cluster")
		net.define(f)
	}
	if cmd.is&asks != 0 {
		f.BoolVar(&c.yes, "yes", false, "make the change without a question")
	}
	acceptUnits(f)
	return f, work
}

// parse sets the flags, and returns the other arguments. Flags may come after these.
func (cmd command) parse(f *flags, args []string) (names []string, err error) {
	f.SetOutput(io.Discard) // the caller prints the error
	for {
		if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
			return nil, err
		} else if err != nil {
			return nil, misuse(fmt.Sprintf("%s; samsa %s -help lists the flags", err, cmd.name))
		}
		if f.NArg() == 0 {
			break
		}
		names, args = append(names, f.Arg(0)), f.Args()[1:]
	}
	if least, most := cmd.count(); len(names) < least || len(names) > most {
		return nil, misuse(fmt.Sprintf("usage: samsa %s [flags]; samsa %s -help lists the flags", cmd.usage(), cmd.name))
	}
	return names, nil
}

// usage returns the command as a person types it, without flags.
func (cmd command) usage() string { return strings.TrimSpace(cmd.name + " " + cmd.args) }

// count returns how many arguments a command takes.
func (cmd command) count() (least, most int) {
	for _, arg := range strings.Fields(cmd.args) {
		most++
		if !strings.HasPrefix(arg, "[") {
			least++
		}
		if strings.Contains(arg, "...") {
			most = 1000
		}
	}
	return least, most
}
