package samsatest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition/topics"
)

// This file injects the faults at sends, commits and transactions.

// BeginWrite implements [testhook.Observer].
func (in *instance) BeginWrite(w testhook.Write) (f *testhook.Fault, end func(stored bool)) {
	r := in.deployment.cluster.exploration
	if w.Kafka && w.Topic != "" {
		in.deployment.cluster.activity.output.touch()
	}
	if r == nil || in.hasCrashed() {
		return nil, func(bool) {}
	}
	s, keys := streamOf(w)
	if len(keys) == 0 {
		return nil, func(bool) {}
	}
	due := func(count bool) []injection {
		r.mu.Lock()
		defer r.mu.Unlock()
		first := len(r.sightings)
		faults := r.due(s, keys, count)
		for i := first; i < len(r.sightings); i++ {
			r.sightings[i].kafka = w.Kafka
			r.sightings[i].leaderAck = w.LeaderAck
		}
		return faults
	}
	var after []injection
	for _, i := range due(false) {
		reach := func() bool { return r.reach(in, i) }
		switch {
		case i.action == crashBefore && s.kind == sendPoint: // a service that does not wait for its send commits meanwhile
			in.beginDelay("is slow in %s, and commits its other work meanwhile", i.activity())
			in.crashAfterCommit(reach)
		case i.action == crashBefore:
			in.crashAfter(0, reach)
		case i.action == crashAfter || i.action == loseResponse:
			after, f = append(after, i), &testhook.Fault{Target: w.Target, Unknown: true, Stored: true}
		case i.action == unreplicated && !w.LeaderAck, !reach():
		case i.action == unreplicated:
			return &testhook.Fault{Target: w.Target, Acked: true}, func(bool) {}
		case i.action == loseRequest || i.action == refuse:
			return &testhook.Fault{Target: w.Target, Unknown: i.action == loseRequest}, func(bool) {}
		case i.action == slowRequest:
			sleep.For(in.exited, r.lag)
		case i.action == shutdown:
			in.shutDown(true)
			sleep.For(in.exited, stopOverlap)
		case i.action == failover:
			r.failOver(w.Records[0].Partition)
		}
	}
	return f, func(stored bool) {
		if !stored {
			return
		}
		due(true)
		in.note("%s", describeWrite(w, s, keys))
		for _, i := range after {
			if reach := func() bool { return r.reach(in, i) }; i.action == crashAfter {
				in.crashAfter(0, reach)
			} else {
				reach()
			}
		}
	}
}

// streamOf returns the stream of a write and the keys of its points. It has none if the write is Samsa's own.
func streamOf(w testhook.Write) (s stream, keys []string) {
	switch {
	case w.Transaction && (w.Kafka || isApplicationTransaction()):
		return stream{kind: transactionPoint}, []string{""}
	case w.Group != "":
		return stream{kind: commitPoint, group: w.Group}, []string{""}
	}
	s = stream{kind: sendPoint, topic: w.Topic}
	owner, role := topics.ParseName(w.Topic)
	for _, rec := range w.Records {
		switch {
		case w.Kafka || role == topics.Application && !isInternalKey(rec.Key):
			keys = append(keys, keyOf(rec))
		case role == topics.JobCommands && rec.Value != nil: // its key is random
			s.topic, keys = owner, append(keys, "")
		}
	}
	return s, keys
}

// isApplicationTransaction reports whether the application has begun the transaction that the calling goroutine commits.
func isApplicationTransaction() bool {
	frames := callerFrames()
	i := slices.IndexFunc(frames, func(f frame) bool { return f.function == transactFunc })
	return i >= 0 && i+1 < len(frames) && !frames[i+1].inSamsa()
}

func describeWrite(w testhook.Write, s stream, keys []string) string {
	switch {
	case s.kind == commitPoint:
		var text strings.Builder
		fmt.Fprintf(&text, "%q commits", s.group)
		for _, next := range w.Records {
			fmt.Fprintf(&text, " %s/%d@%d", next.Topic, next.Number, next.Offset)
		}
		return text.String()
	case s.kind == transactionPoint:
		return "commits a transaction"
	case keys[0] == "":
		return fmt.Sprintf("sends %s to %q", countRecords(len(keys)), s.topic)
	}
	return fmt.Sprintf("sends %s to %q", strings.Trim(fmt.Sprintf("%.60q", keys), "[]"), s.topic)
}
