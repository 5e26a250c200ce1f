package requests

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

const (
	callFile    = "partition/multiproduce/call.go"
	requestFile = "partition/multiproduce/request.go"
	routeFile   = "internal/broker/produce_many.go"
	senderFile  = "internal/cluster/shared_request.go"
)

var sharedRequestMistakes = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "each part has a request of its own", Test: "NeedFewRequests",
		Edits: overlay.Replace(callFile, "len(c.parts) < MaxParts", "len(c.parts) < 1")},
	{Name: "a few senders share requests", Test: "LoneSender",
		Edits: overlay.Replace("partition/produce/dispatcher.go", "!d.producer.expectsBurst()", "false")},
	{Name: "the leader waits for all parts", Test: "SilentFollower",
		Edits: overlay.Replace(requestFile, "ready > 0 && !lingering", "ready < 0 && !lingering")},
	{Name: "pending parts are sent again", Test: "SlowCommits",
		Edits: overlay.Replace(callFile, "resp.Ticket == (Ticket{})", "true")},
	{Name: "a buffered part is reported before its commit", Test: "SlowCommits",
		Edits: overlay.Replace(requestFile, "return part.wait != nil", "if part.wait != nil { r.markReady(i) }; @")},
	{Name: "parts need no permission", Test: "DeniedByAuthorize",
		Edits: overlay.Replace(routeFile, "if d.allowed {", "if true {")},
	{Name: "a denial does not name the permission", Test: "DeniedByACLs",
		Edits: overlay.Replace(routeFile, "string(auth.denial)", "string(auth.denial[:0])")},
	{Name: "Authorize runs for one part after another", Test: "SlowAuthorize",
		Edits: overlay.Replace(routeFile, "a.authorize != nil", "false")},
	{Name: "the parts of a refused await count as not written", Test: "RefusedAwait",
		Edits: overlay.Replace(callFile, "err = awaitError{err.Error()}",
			"for _, i := range pending { c.deliver([]Result{{Part: i, ProduceResponse: partition.ProduceResponse{Code: partition.NotAttempted}}}) }")},
	{Name: "an abandoned part has a response", Test: "KeepsItsBytes",
		Edits: overlay.Replace(callFile, "partition.ProduceResponse{}, context.Cause(ctx)", "partition.ProduceResponse{Code: partition.TimedOut}, nil")},
	{Name: "a call outlives its parts", Test: "CanceledPendingPart",
		Edits: overlay.Replace(callFile, "c.ended == len(c.parts) && c.cancel != nil", "false")},
	{Name: "a part ignores a leader change", Test: "LeaderChange",
		Edits: overlay.Replace("internal/cluster/dispatch.go", "ctx.Done() == nil", "true")},
	{Name: "a remote error does not mark an earlier release", Test: "EarlierRelease",
		Edits: overlay.Replace(senderFile, "isRemote ||", "isRemote && false ||")},
	{Name: "an upgraded broker is never tried again", Test: "EarlierRelease",
		Edits: overlay.Replace("internal/cluster/rejecting_brokers.go", "rejectedIn == epoch", "rejectedIn <= epoch")},
	{Name: "large batches share requests", Test: "LargeBatches",
		Edits: overlay.Replace(senderFile, "len(batch) > maxSharedBatchBytes", "false")},
	{Name: "requests do not shrink", Test: "SlowLink",
		Edits: overlay.Replace(senderFile, "s.pace.TimedOut()", "")},
	{Name: "only the first batch makes a leader suspect", Test: "SuspectLeader",
		Edits: overlay.Replace("internal/cluster/suspect_leader.go", "batchBytes(f.Data) <=", "len(f.Data[0]) <=")},
	{Name: "the dispatcher bypasses a test's faults", Test: "FailNextSend",
		Edits: overlay.Replace("partition/produce/dispatcher.go", "q.mayBeIntercepted()", "false")},
	{Name: "the dispatcher bypasses Explore", Test: "Explore",
		Edits: overlay.Replace("partition/produce/test_hooks.go", "return hooks.observer != nil ||", "return")},
}}

func TestSharedRequestMistakesApplyToTheSource(t *testing.T) { sharedRequestMistakes.CheckEdits(t) }

func TestSharedRequestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	sharedRequestMistakes.Detect(t)
}
