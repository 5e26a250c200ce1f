package trim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

var waitTopic = topics.WaitTopic("work", jobs)

func (f *fixture) createWaitTopic() {
	f.must(f.admin.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: waitTopic, Partitions: 1, Compact: true}))
}

// commitWithWaitingJob commits as a handler that has a copy of record 0 in its wait topic, and record 6 only in memory.
func (f *fixture) commitWithWaitingJob() {
	f.createWaitTopic()
	wait, err := unexported.Router(f.admin).Find(f.t.Context(), waitTopic)
	f.must(err)
	position := at(0)
	position.Metadata = handlercommit.State{
		NextOffset: 9, CommittedAt: time.Now(), Unfinished: []handlercommit.Record{{Offset: 0}, {Offset: 6}},
		Checkpoint: &handlercommit.Checkpoint{Log: handlercommit.Fingerprint(wait.ID), StoredBefore: 1},
	}.Encode(0)
	f.must(f.admin.Group("work").Commit(f.t.Context(), position))
}

func TestRoundPassesAWaitingJobOnlyWhileItsWaitTopicExists(t *testing.T) {
	deleteWaitTopic := func(f *fixture) { f.must(f.admin.DeleteTopic(f.t.Context(), waitTopic)) }
	for name, c := range map[string]struct {
		change func(*fixture)
		want   samsa.Offset
	}{
		"intact":  {func(*fixture) {}, 6},
		"deleted": {deleteWaitTopic, 0},
		"recreated": {func(f *fixture) {
			deleteWaitTopic(f)
			f.createWaitTopic()
		}, 0},
	} {
		for visibility, hidden := range map[string]bool{"visible": false, "hidden": true} {
			t.Run(name+", "+visibility, func(t *testing.T) {
				withFixture(t, public, func(f *fixture) {
					if hidden {
						f.must(f.admin.Grant(f.t.Context(), samsa.Grant{Principal: "*", May: samsa.MayTrim, Name: jobs}))
						f.must(f.admin.EnforceACLs(f.t.Context(), true))
					}
					f.commitWithWaitingJob()
					c.change(f)
					f.requireTrimmedTo(c.want)
				})
			})
		}
	}
}

func TestStallTellsARunningGroupFromAStoppedOne(t *testing.T) {
	for topic, running := range map[string]bool{jobs: true, "mail": false} {
		withFixture(t, public, func(f *fixture) {
			f.create("mail")
			f.commit("work", at(4))
			f.join("work", topic)
			f.run()
			time.Sleep(time.Hour + 5*Delay)
			require.Equal(t, []Stall{{Topic: jobs, Group: "work", Running: running, Offset: 4}}, f.reported())
		})
	}
}

func TestReaderWithoutAnOffsetNeedsTheWholePartition(t *testing.T) {
	missing, negative := partition.ID{Partition: 0}, partition.ID{Partition: 1}
	r := reader{commits: map[partition.ID]offsets.Commit{negative: {Offset: -1, Epoch: 3}}}
	for _, id := range []partition.ID{missing, negative} {
		require.Equal(t, offsets.Commit{Epoch: log.NoEpoch}, r.firstNeeded(id, nil))
	}
}
