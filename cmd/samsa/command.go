package main

import (
	"context"
	"errors"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cli"
)

// A command is one subcommand of the program.
type command struct {
	name         string
	argsSynopsis string // argument synopsis; brackets mean optional, and dots mean repeatable
	summary      string
	traits       commandTraits
	// defineFlags registers the command's flags and returns the function that runs the command.
	defineFlags func(f *flagSet) func(*invocation) error
}

type flagSet = flag.FlagSet

// commandTraits is a bit set that selects the shared flags and setup of a command.
type commandTraits int

const (
	needsCluster      commandTraits = 1 << iota // connects to a cluster instead of reading a directory
	needsConfirmation                           // asks for confirmation before it makes a change
	hasWideOutput                               // shows more on a terminal than in a pipe
	ignoresYes                                  // makes a change without a question, but accepts -yes like its siblings
)

var commands = []command{
	{"serve", "", "run a broker", 0, serveBroker},
	{"status", "", "show the brokers, the problems, and how many brokers may fail", needsCluster | hasWideOutput, showStatus},
	{"resize", "[BROKER...]", "grow or shrink the cluster to these brokers", needsCluster | needsConfirmation, resizeCluster},
	{"balance", "", "move each leader to its preferred broker now, which also undoes transfers", needsCluster | needsConfirmation, balanceLeaders},
	{"upgrade finalize", "", "use the new release's formats now, which ends the time for a rollback", needsCluster | needsConfirmation, finalizeUpgrade},
	{"broker drain", "BROKER", "move all replicas and the vote off a broker", needsCluster | needsConfirmation, drainBroker},
	{"broker remove", "BROKER", "forget a broker that is gone for good", needsCluster | needsConfirmation, removeBroker},
	{"voter list", "", "list the brokers that elect the controller", needsCluster, listVoters},
	{"voter add", "BROKER...", "give brokers a vote", needsCluster | needsConfirmation, addVoters},
	{"voter remove", "BROKER...", "take the vote from brokers", needsCluster | needsConfirmation, removeVoters},
	{"topic list", "", "list the topics", needsCluster | hasWideOutput, listTopics},
	{"topic show", "TOPIC", "show the partitions of a topic", needsCluster | hasWideOutput, showTopic},
	{"topic create", "TOPIC", "create a topic", needsCluster | ignoresYes, createTopic},
	{"topic alter", "TOPIC", "change a topic, or add partitions", needsCluster | needsConfirmation, alterTopic},
	{"topic delete", "TOPIC...", "delete topics with all their records", needsCluster | needsConfirmation, deleteTopics},
	{"topic delete-records", "TOPIC", "delete the records before an offset or a time", needsCluster | needsConfirmation, deleteRecords},
	{"partition show", "PARTITION", "show the replicas of a partition, and their lag", needsCluster, showPartition},
	{"partition reassign", "PARTITION [BROKER...]", "move a partition to other brokers", needsCluster | needsConfirmation, reassignPartition},
	{"partition transfer", "PARTITION [BROKER]", "make another replica the leader", needsCluster | needsConfirmation, transferLeader},
	{"partition elect-unclean", "PARTITION [BROKER]", "elect a leader that may lack acknowledged records", needsCluster | needsConfirmation, electUnclean},
	{"group list", "", "list the consumer groups", needsCluster | hasWideOutput, listGroups},
	{"group show", "GROUP", "show the members of a group, and how far it has read", needsCluster | hasWideOutput, showGroup},
	{"group pause", "GROUP", "keep a group's handlers from running until it is resumed", needsCluster | needsConfirmation, pauseGroup},
	{"group resume", "GROUP", "let the handlers of a paused group continue", needsCluster | ignoresYes, resumeGroup},
	{"group reset", "GROUP [TOPIC...]", "let a group read again, or skip records", needsCluster | needsConfirmation, resetGroup},
	{"group evict", "GROUP MEMBER", "give the partitions of a member that hangs to the others", needsCluster | needsConfirmation, evictMember},
	{"group delete", "GROUP...", "delete groups with their offsets", needsCluster | needsConfirmation, deleteGroups},
	{"group delete-offsets", "GROUP TOPIC...", "delete a group's offsets in topics that it no longer reads", needsCluster | needsConfirmation, deleteOffsets},
	{"transaction list", "", "list the unfinished transactions, oldest first", needsCluster, listTransactions},
	{"transaction abort", "TRANSACTION", "abort a transaction that blocks readers", needsCluster | needsConfirmation, abortTransaction},
	{"job list", "GROUP", "list the unfinished jobs of a group's handlers", needsCluster | hasWideOutput, listJobs},
	{"job run", "GROUP [JOB...]", "let scheduled, retrying or dead jobs run now", needsCluster | needsConfirmation, runJobs.defineFlags},
	{"job cancel", "GROUP [JOB...]", "cancel jobs", needsCluster | needsConfirmation, cancelJobs.defineFlags},
	{"cron list", "", "list the cron jobs with their schedules and next runs", needsCluster, listCronJobs},
	{"cron run", "GROUP", "run a cron job now, besides its schedule", needsCluster | needsConfirmation, runCronJob},
	{"dead list", "GROUP", "list the newest dead letters of a group", needsCluster, listDeadLetters},
	{"dead show", "GROUP LETTER", "show a dead letter with its value", needsCluster, showDeadLetter},
	{"dead send-back", "GROUP [LETTER...]", "let the group handle dead letters again", needsCluster | needsConfirmation, requeueDeadLetters},
	{"dead drop", "GROUP [LETTER...]", "delete dead letters", needsCluster | needsConfirmation, dropDeadLetters},
	{"acl list", "[PRINCIPAL]", "list the grants, ACLs and super users", needsCluster, listACLs},
	{"acl grant", "PRINCIPAL ACTIVITY NAME", "allow all that an activity needs, such as handling a topic", needsCluster | ignoresYes, grantActivity},
	{"acl revoke", "PRINCIPAL ACTIVITY NAME", "take back a grant", needsCluster | needsConfirmation, revokeActivity},
	{"acl allow", "PRINCIPAL OPERATION RESOURCE [NAME]", "add an ACL that allows an operation", needsCluster | ignoresYes, createACLs(false)},
	{"acl deny", "PRINCIPAL OPERATION RESOURCE [NAME]", "add an ACL that denies an operation", needsCluster | needsConfirmation, createACLs(true)},
	{"acl remove", "PRINCIPAL OPERATION RESOURCE [NAME]", "remove an ACL", needsCluster | needsConfirmation, removeACLs},
	{"acl add-super-user", "PRINCIPAL", "exempt a principal from all ACLs", needsCluster | ignoresYes, addSuperUser},
	{"acl remove-super-user", "PRINCIPAL", "apply the ACLs to a super user again", needsCluster | needsConfirmation, removeSuperUser},
	{"acl enforce", "on|off", "switch the enforcement of ACLs for the whole cluster", needsCluster | needsConfirmation, enforceACLs},
	{"produce", "TOPIC", "send each line of the input as a record", needsCluster, produceRecords},
	{"consume", "TOPIC", "print the records of a topic", needsCluster | hasWideOutput, consumeRecords},
	backupCommand("run"),
	backupCommand("once"),
	backupCommand("list"),
	backupCommand("verify"),
	backupCommand("restore"),
	backupCommand("forget"),
	{"skip", "", "leave out offsets in every partition, after a broker was restored from an old copy of its directory", needsConfirmation, skipOffsets},
	{"dump", "DIR", "print the records in the directory of a partition, or in one segment or *.truncated file", 0, dumpRecords},
	{"verify", "DIR", "check every byte of a partition, or of a stopped broker", 0, verifyLogs},
	{"repair", "DIR", "give up the damaged part of a partition of a stopped broker", needsConfirmation, repairPartition},
	{"recover", "DIR...", "found a new quorum from the directories of stopped brokers, after most voters are lost", needsConfirmation, recoverQuorum},
	{"certs", "DIR", "create the certificates of a cluster, or add to them", 0, createCerts},
	{"completion", "SHELL", "print a script that completes commands in bash, zsh or fish", 0, printCompletionScript},
	{"version", "", "print the version of this program", 0, printVersion},
}

// An invocation holds the state of one run of a command.
type invocation struct {
	cli.Console
	wideOutput       bool
	skipConfirmation bool
	args             []string        // positional arguments
	interruptCtx     context.Context // cancelled by an interrupt
	ctx              context.Context // cancelled by an interrupt or after -timeout
	cancel           context.CancelFunc
	timeout          time.Duration
	client           *samsa.Client // nil if the command does not connect to a cluster
	brokerDir        string        // -dir, if client is connected through it
}

// resetTimeout replaces c.ctx with a context that has the full timeout.
func (c *invocation) resetTimeout() {
	if c.cancel != nil {
		c.cancel()
	}
	c.ctx, c.cancel = context.WithTimeout(c.interruptCtx, c.timeout)
}

// pause sleeps for d. It returns false if c.ctx ends first.
func (c *invocation) pause(d time.Duration) bool { return sleep.For(c.ctx, d) }

// run runs the command in args and returns the program's exit code.
func run(ctx context.Context, args []string, con cli.Console) int {
	if len(args) > 0 && args[0] == hiddenCompletionCommand {
		printCompletions(ctx, args[1:], con.Out)
		return 0
	}
	args = expandHelpAndVersion(args)
	cmd, words, rest := findCommand(args)
	switch {
	case cmd != nil:
		return con.ReportError(cmd.run(ctx, rest, con))
	case slices.ContainsFunc(args, cli.IsHelpFlag) && len(words) > 0 && len(nextCommandWords(words[:1])) > 0:
		printGroupHelp(con.Out, words[0])
		return 0
	case len(args) == 0 || slices.ContainsFunc(args, cli.IsHelpFlag):
		printUsage(con.Out)
		return 0
	}
	for _, arg := range rest {
		if name, ok := cli.FlagName(arg); ok && lookupAnyFlag(name) == nil {
			return con.ReportError(cli.UsageError(fmt.Sprintf("no command has the flag -%s; samsa COMMAND -help lists the flags", name)))
		}
	}
	if err := checkBoolFlags(lookupAnyFlag, args); err != nil {
		return con.ReportError(err)
	}
	if len(words) == 0 {
		return con.ReportError(cli.UsageError("the command is missing; samsa help lists them"))
	} else if more := nextCommandWords(words[:1]); len(more) > 0 {
		return con.ReportError(cli.UsageError(fmt.Sprintf("samsa %s does one of these: %s; samsa help %[1]s explains them", words[0], strings.Join(more, ", "))))
	}
	return con.ReportError(cli.UsageError(fmt.Sprintf("%q is no command; samsa help lists them", strings.Join(words, " "))))
}

func (cmd command) run(ctx context.Context, args []string, con cli.Console) error {
	c := &invocation{Console: con, interruptCtx: ctx}
	var dialer cli.Dialer
	f, action := cmd.newFlagSet(c, &dialer)
	var err error
	if c.args, err = cmd.parseArgs(f, args); errors.Is(err, flag.ErrHelp) {
		cmd.printHelp(con.Out, f)
		return nil
	} else if err != nil {
		return err
	}
	c.resetTimeout()
	defer func() { c.cancel() }()
	c.StartProgress()
	defer c.HideProgress()
	c.warnOfMistakenArgs(cmd, f, args)
	if cmd.traits&needsCluster == 0 {
		return action(c)
	}
	if c.client, err = dialer.Dial(ctx, &c.Console, c.timeout); err != nil {
		return err
	}
	c.brokerDir = dialer.Dir
	err = action(c)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w\nthe cluster did not answer within %v; samsa status shows which brokers are away", err, c.timeout)
	}
	return errors.Join(err, c.client.Close())
}

// newFlagSet returns the command's flag set, including the shared flags, and the function that runs
// the command. The shared flags are stored in c and dialer.
func (cmd command) newFlagSet(c *invocation, dialer *cli.Dialer) (*flagSet, func(*invocation) error) {
	f := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	f.BoolVar(&c.JSON, "json", false, cli.JSONFlagUsage)
	action := cmd.defineFlags(f)
	if cmd.traits&needsCluster != 0 {
		f.DurationVar(&c.timeout, "timeout", cli.DefaultTimeout, "`time` to wait for the cluster")
		dialer.DefineFlags(f)
	}
	if cmd.traits&needsConfirmation != 0 {
		f.BoolVar(&c.skipConfirmation, "yes", false, "make the change without a question")
	}
	if cmd.traits&ignoresYes != 0 {
		f.Bool("yes", false, "has no effect, because this command asks no question")
	}
	if cmd.traits&hasWideOutput != 0 {
		f.BoolVar(&c.wideOutput, "wide", false, "print all that a terminal shows, even into a pipe or a file")
	}
	extendValueSyntax(f)
	return f, action
}

// parseArgs sets the flags and returns the positional arguments. Flags may also follow those
// arguments.
func (cmd command) parseArgs(f *flagSet, args []string) (positional []string, err error) {
	if positional, err = cli.ParseFlags(f, args); errors.Is(err, flag.ErrHelp) {
		return nil, err
	} else if err != nil {
		return nil, cli.UsageError(fmt.Sprintf("%s; samsa %s -help lists the flags", err, cmd.name))
	}
	if minArgs, maxArgs := cmd.argCount(); len(positional) < minArgs || len(positional) > maxArgs {
		if err := checkBoolFlags(f.Lookup, args); err != nil {
			return nil, err
		}
		return nil, cli.UsageError(fmt.Sprintf("usage: samsa %s [flags]; samsa %s -help lists the flags", cmd.usage(), cmd.name))
	}
	return positional, nil
}

// usage returns the command's name and argument synopsis.
func (cmd command) usage() string { return strings.TrimSpace(cmd.name + " " + cmd.argsSynopsis) }

// argCount returns the minimum and maximum number of positional arguments.
func (cmd command) argCount() (minArgs, maxArgs int) {
	for arg := range strings.FieldsSeq(cmd.argsSynopsis) {
		maxArgs++
		if !strings.HasPrefix(arg, "[") {
			minArgs++
		}
		if strings.Contains(arg, "...") {
			maxArgs = 1000
		}
	}
	return minArgs, maxArgs
}
