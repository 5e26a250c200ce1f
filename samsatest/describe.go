package samsatest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition/topics"
)

const (
	describeTimeout     = time.Second  // the cluster may be unavailable
	maxDescribedRecords = 10           // per topic
	deadLetterErrorKey  = "dead.error" // the header in which package handle stores the error of the last attempt
)

// userTopics returns the sorted names of the topics in the client's metadata, except internal ones.
func userTopics(client *samsa.Client) (names []string) {
	for _, t := range routerOf(client).View.Topics() {
		if !topics.IsInternal(t.Config.Name) {
			names = append(names, t.Config.Name)
		}
	}
	slices.Sort(names)
	return names
}

// isInternalKey reports whether a record of the application's topic is Samsa's own, such as the barrier of a state.
func isInternalKey(key []byte) bool { return bytes.HasPrefix(key, []byte(topics.ReservedKeyPrefix)) }

// describeBusy says why a handler, or a deployment, is not idle.
func describeBusy(h testhook.Handler, state testhook.HandlerState) string {
	if h.Group == deploymentGroup {
		return state.Busy
	}
	return fmt.Sprintf("the handler of group %q %s", h.Group, state.Busy)
}

// describeCluster returns the lines that follow the message of a failed wait: the records that have
// arrived, and those that are not being delivered.
func (k *call) describeCluster() string {
	ctx, cancel := context.WithTimeout(context.Background(), describeTimeout)
	defer cancel()
	var b strings.Builder
	for _, name := range userTopics(k.client) {
		if _, role := topics.ParseName(name); role == topics.Wait || role.OfScheduler() { // its records have a binary format
			continue
		}
		recs, err := readTopic(ctx, k.client, name)
		recs = slices.DeleteFunc(recs, func(rec samsa.Record) bool { return isInternalKey(rec.Key) })
		switch {
		case err != nil:
			fmt.Fprintf(&b, "\ntopic %q cannot be read: %v", name, err)
		case len(recs) > 0:
			fmt.Fprintf(&b, "\ntopic %q has %s:", name, countRecords(len(recs)))
			describeRecords(&b, recs)
		}
	}
	unfinished, _ := k.client.Transactions(ctx) // without coordinators, the other lines must do
	for _, t := range unfinished {
		fmt.Fprintf(&b, "\n%s", describeTransaction(t))
	}
	for _, h := range k.cluster.hooks.Handlers.All() {
		state := h.State()
		if state.Busy != "" {
			fmt.Fprintf(&b, "\n%s", describeBusy(h, state))
		}
		for _, w := range state.Waiting[:min(len(state.Waiting), maxDescribedRecords)] {
			fmt.Fprintf(&b, "\n%v", waitingRecord{w, h.Group})
		}
	}
	consumers := k.cluster.hooks.Consumers.All()
	if len(consumers) == 0 {
		b.WriteString("\nno consumer or handler is running")
	}
	for _, consumer := range consumers {
		con := consumerState{ConsumerState: consumer.State()}
		for _, pos := range con.Positions {
			if pos.Paused {
				fmt.Fprintf(&b, "\n%v has paused %s/%d at offset %d", con, pos.Topic, pos.Number, pos.Next)
			}
		}
	}
	return b.String()
}

func describeTransaction(t samsa.TransactionInfo) string {
	text := fmt.Sprintf("transaction %q", t.ID)
	if t.Client != "" {
		text += fmt.Sprintf(" of client %q", t.Client)
	}
	text += fmt.Sprintf(" is %s after %v", t.Status, t.Age)
	var names []string
	for _, p := range t.Partitions {
		names = append(names, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
	}
	if len(names) > 0 {
		text += ", and holds back " + strings.Join(names, ", ")
	}
	return text
}

func describeRecords(b *strings.Builder, recs []samsa.Record) {
	if omitted := len(recs) - maxDescribedRecords; omitted > 0 {
		fmt.Fprintf(b, "\n\t(%d omitted)", omitted)
		recs = recs[omitted:]
	}
	for _, r := range recs {
		fmt.Fprintf(b, "\n\t%s/%d@%d", r.Topic, r.Partition, r.Offset)
		if r.Key != nil {
			fmt.Fprintf(b, " key %#.80q", r.Key)
		}
		if r.Value == nil {
			b.WriteString(" tombstone")
		} else {
			fmt.Fprintf(b, " value %#.200q", r.Value)
		}
		for _, h := range r.Headers {
			if h.Key == deadLetterErrorKey {
				fmt.Fprintf(b, " failed with %#q", h.Value)
			}
		}
	}
}

func countRecords(n int) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}
