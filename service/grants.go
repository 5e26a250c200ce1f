package service

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

// A DeclaredTopic is a [Topic] of any type.
type DeclaredTopic interface{ declaration() declaration }

// A topicUse says how an App writes to a topic. Each includes the lower ones.
type topicUse uint32

const (
	usedToSend topicUse = iota + 1
	usedToSchedule
)

func (u topicUse) activity() samsa.Activity {
	if u == usedToSchedule {
		return samsa.MaySchedule
	}
	return samsa.MaySend
}

func (t *declaredTopic) recordUse(u topicUse) {
	for old := t.use.Load(); old < uint32(u) && !t.use.CompareAndSwap(old, uint32(u)); {
		old = t.use.Load()
	}
}

// Sends declares that the App sends to topics. [App.Run] creates them before it starts the handlers, and
// [App.Grants] covers them before their first record. If a declaration is invalid or conflicts with another, or Run
// has been called already, Run fails.
func (a *App) Sends(topics ...DeclaredTopic) { a.declareOutputs(usedToSend, topics) }

// Schedules is like [App.Sends] for topics to which the App also sends jobs, or whose jobs it cancels.
func (a *App) Schedules(topics ...DeclaredTopic) { a.declareOutputs(usedToSchedule, topics) }

func (a *App) declareOutputs(use topicUse, outputs []DeclaredTopic) {
	for _, t := range outputs {
		if t == nil {
			a.fail("declared output", errors.New("the topic is nil"))
			continue
		}
		a.fail(fmt.Sprintf("output %.300q", t.declaration().name), a.whileUnsealed(func() error {
			declared, err := a.declare(t.declaration())
			if err == nil {
				declared.recordUse(use)
			}
			return err
		}))
	}
}

// Needs adds grants to [App.Grants] that the App cannot derive, such as [samsa.MayConsume] for another service's
// state. Their Principal is ignored. If one is invalid, [App.Run] fails.
func (a *App) Needs(grants ...samsa.Grant) {
	for _, g := range grants {
		g.Principal = "*"
		if _, err := g.ACLs(); err != nil {
			a.fail("needed grant", err)
			continue
		}
		a.need(g)
	}
}

func (a *App) need(g samsa.Grant) {
	g.Principal = ""
	a.mu.Lock()
	defer a.mu.Unlock()
	a.needs[g] = true
}

// needGroup records the grants of handlers or a cron job, also under their former name.
func (a *App) needGroup(may samsa.Activity, cfg handle.Config) {
	for _, group := range []string{cfg.Group, cfg.FormerGroup} {
		switch {
		case group == "":
		case may == samsa.MayRunCron:
			a.need(samsa.Grant{May: may, Name: group})
		default:
			for _, topic := range cfg.Topics {
				if prefix, _, isPattern := strings.Cut(topic, "*"); isPattern { // ACLs match only prefixes
					topic = prefix + "**"
				}
				a.need(samsa.Grant{May: may, Name: topic, Group: group})
			}
		}
	}
}

// Grants returns the sorted grants that a principal needs to run the App as a client of a cluster that enforces ACLs.
// They cover its handlers, processes and cron jobs, the declarations of [App.Sends], [App.Schedules] and [App.Needs],
// and the topics and states that it has used so far. A test can therefore check that the declarations are complete:
// the result must be the same before and after its scenario.
func (a *App) Grants(principal string) []samsa.Grant {
	a.mu.Lock()
	needs := maps.Clone(a.needs)
	for state := range a.states {
		delete(needs, samsa.Grant{May: samsa.MayConsume, Name: state})
	}
	a.mu.Unlock()
	for _, entry := range a.topics.Range {
		t, _ := entry.(*declaredTopic)
		if _, role := topics.ParseName(t.name); t.use.Load() > 0 && !role.OfProcess() {
			needs[samsa.Grant{May: topicUse(t.use.Load()).activity(), Name: t.name}] = true
		}
		if t.isKept() {
			needs[samsa.Grant{May: samsa.MayTrim, Name: t.name}] = true
		}
	}
	var grants []samsa.Grant
	for g := range needs {
		if g.May != samsa.MaySend || !needs[samsa.Grant{May: samsa.MaySchedule, Name: g.Name}] {
			g.Principal = principal
			grants = append(grants, g)
		}
	}
	slices.SortFunc(grants, func(a, b samsa.Grant) int {
		return cmp.Or(cmp.Compare(a.May, b.May), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Group, b.Group))
	})
	return grants
}

// PrintGrants writes [App.Grants] as a shell script with one samsa command per grant. It passes the script's arguments
// to each command, as in "sh grants.sh -dir data". It writes nothing if a registration has failed.
func (a *App) PrintGrants(w io.Writer, principal string) error {
	a.mu.Lock()
	err := errors.Join(a.failures...)
	a.mu.Unlock()
	if err != nil {
		return err
	}
	script := []string{"set -e"}
	for _, g := range a.Grants(principal) {
		if _, err := g.ACLs(); err != nil {
			return fmt.Errorf("service: %w", err)
		}
		line := fmt.Sprintf("samsa acl grant %s %s %s", shellQuote(principal), g.May, shellQuote(g.Name))
		if g.Group != "" {
			line += " -group " + shellQuote(g.Group)
		}
		script = append(script, line+` -yes "$@"`)
	}
	_, err = fmt.Fprintln(w, strings.Join(script, "\n"))
	return err
}

var needsNoQuotes = regexp.MustCompile(`^[\w.@:/-]+$`)

func shellQuote(word string) string {
	if needsNoQuotes.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
