package servicelife

import (
	"regexp"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// An instruction is a phrase that the operator understands. args are its submatches.
type instruction struct {
	phrase string
	follow func(l *lineage, args []string)
}

// instructions lets the operator follow a remedy from its text alone.
var instructions = []instruction{
	{"`samsa group pause (\\S+)`", func(l *lineage, args []string) { l.must(jobs.Pause(l.ctx, l.client, args[0])) }},
	{"`samsa group resume (\\S+)`", func(l *lineage, args []string) { l.must(jobs.Resume(l.ctx, l.client, args[0])) }},
	{"`samsa group reset (\\S+) (.+) -to TIME`", func(l *lineage, args []string) {
		l.must(l.client.Group(args[0]).Reset(l.ctx, samsa.StartAt(l.stoppedAt), strings.Fields(args[1])...))
	}},
	{"`samsa dead (?:send-back|list) ([^ `]+)", func(l *lineage, args []string) {
		l.must(handle.SendBack(l.ctx, l.client, args[0], l.lettersOf(args[0])...))
	}},
	{`(?:run|let) the (handler|process) `, func(l *lineage, args []string) {
		l.runAgain(func(b build) bool { return string(b.kind) == args[0] })
	}},
	{`under that name`, func(l *lineage, _ []string) {
		l.runAgain(func(b build) bool { return b.name != l.current().name })
	}},
	{`first deploy the handler under the name "(\S+)"`, func(l *lineage, args []string) {
		l.runAgain(func(b build) bool { return b.name == args[0] && b.kind == deploy.Handler })
	}},
	{`use the name "(\S+)"`, func(l *lineage, args []string) { l.run(l.current().withName(args[0], "")) }},
	{`FormerGroup to "(\S+)"`, func(l *lineage, args []string) { l.run(l.current().withName(l.current().name, args[0])) }},
	{`give the \w+ its own state`, func(l *lineage, _ []string) { l.run(l.current().withState(l.name + "-own")) }},
	{`use the state's former name`, func(l *lineage, _ []string) { l.run(l.current().withState(l.builds[0].state)) }},
	{`stop (?:it|that group) and delete topic "(\S+)"`, func(l *lineage, args []string) {
		l.stopAll(false)
		l.must(l.client.DeleteTopic(l.ctx, args[0]))
		l.run(l.current())
	}},
}

// runAgain lets the latest matching build finish its work, and then deploys the current one again.
func (l *lineage) runAgain(matches func(build) bool) {
	current := l.current()
	for _, b := range slices.Backward(l.builds) {
		if matches(b) {
			l.run(b)
			l.sleep(orderDelay)
			l.run(current)
			return
		}
	}
	l.require(false, "remedy", "the remedy needs a build that has never run")
}

// takeRemedies returns the remedies that the running instances have logged since the last call, for a
// pause or as a command to run.
func (l *lineage) takeRemedies() (remedies []string) {
	l.withLock(func() {
		for _, in := range l.live {
			for _, v := range in.verdicts {
				needed := v.Action == deploy.Pause || strings.HasPrefix(v.Remedy, "run `")
				if needed && !slices.Contains(remedies, v.Remedy) {
					remedies = append(remedies, v.Remedy)
				}
			}
			in.verdicts = nil
		}
	})
	return remedies
}

// operate repairs the cause of failed orders, and follows remedies until the log has no further one.
func (l *lineage) operate() {
	const maxRounds = 5
	l.repaired.Store(true)
	defer l.repaired.Store(false)
	for range maxRounds {
		remedies := l.takeRemedies()
		if len(remedies) == 0 {
			return
		}
		for _, remedy := range remedies {
			l.follow(remedy)
		}
		l.sleep(handoverTime)
	}
	l.require(false, "remedy", "the remedies do not end the pause")
}

func (l *lineage) follow(remedy string) {
	l.logEvent("the operator reads: %s", remedy)
	understood := false
	for _, in := range instructions {
		if m := regexp.MustCompile(in.phrase).FindStringSubmatch(remedy); m != nil {
			in.follow(l, m[1:])
			understood = true
		}
	}
	l.require(understood, "remedy", "the operator does not understand %q", remedy)
}
