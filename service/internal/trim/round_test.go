package trim

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

func TestRoundDeletesOnlyBelowThePreviousAndTheCurrentCommit(t *testing.T) {
	for name, c := range map[string]struct{ previous, current, start samsa.Offset }{
		"advanced":      {previous: 2, current: 4, start: 2},
		"reset":         {previous: 4, current: 1, start: 1},
		"reset to zero": {previous: 4, current: 0},
		"deleted":       {previous: 4, current: -1},
		"new":           {previous: -1, current: 4},
		"at the end":    {previous: 10, current: 10, start: 10},
	} {
		t.Run(name, func(t *testing.T) {
			for _, target := range []Target{public, private} {
				withFixture(t, target, func(f *fixture) {
					f.commit("work", at(c.previous))
					f.step()
					f.requireStart(0)
					f.commit("work", at(c.current))
					if c.start == 0 {
						f.deny(isDeletion)
					}
					f.step()
					f.requireStart(c.start)
					require.NoError(f.t, f.trimmer.outcomes[at(0).TopicPartition].err, "an empty deletion was requested")
				})
			}
		})
	}
}

func TestRoundRepeatsNoDeletion(t *testing.T) {
	withFixture(t, private, func(f *fixture) {
		f.commit("work", at(4))
		f.requireTrimmedTo(4)
		f.deny(isDeletion)
		require.Equal(f.t, afterRecord, f.step())
	})
}

func TestNamedGroupWithoutCommitHoldsItsPartition(t *testing.T) {
	withFixture(t, Target{Topic: jobs, Groups: []string{"work", "audit"}, Public: true}, func(f *fixture) {
		f.commit("work", at(8))
		f.requireTrimmedTo(0)
		f.must(f.admin.AddPartitions(f.t.Context(), jobs, 2))
		f.send(jobs, 1, 3)
		added := at(3)
		added.Partition = 1
		f.commit("work", added)
		f.commit("audit", at(9))
		f.requireTrimmedTo(8, 0)
		f.commit("audit", added)
		f.requireTrimmedTo(8, 3)
	})
}

func TestUnnamedGroupHoldsRecordsOnlyOfPublicTopicsThatItReads(t *testing.T) {
	with := func(metadata string) func(*fixture) {
		return func(f *fixture) {
			position := at(3)
			position.Metadata = metadata
			f.commit("other", position)
		}
	}
	for name, c := range map[string]struct {
		target Target
		read   func(*fixture)
		start  samsa.Offset
	}{
		"commit":      {public, with(""), 3},
		"not public":  {private, with(""), 8},
		"share group": {public, with("samsa.share.1;;3;"), 3},
		"taken over":  {public, with(deploy.Retire("")), 8},
		"member":      {public, func(f *fixture) { f.join("other", jobs) }, 0},
		"pattern":     {public, func(f *fixture) { f.join("other", "jo*") }, 0},
		"other topic": {public, func(f *fixture) { f.create("mail"); f.join("other", "mail") }, 8},
		"stopped before the topic was created": {public, func(f *fixture) {
			f.must(f.admin.DeleteTopic(f.t.Context(), jobs))
			f.create("joy")
			consumer := f.join("other", "jo*")
			f.must(consumer.CommitAt(f.t.Context(), consumer.Processed()...))
			f.must(consumer.Close())
			f.create(jobs)
		}, 0},
		"pending commit": {public, func(f *fixture) { f.commitInOpenTransaction("other", 9) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, c.target, func(f *fixture) {
				c.read(f)
				f.commit("work", at(8))
				f.requireTrimmedTo(c.start)
			})
		})
	}
}

func TestReaderReadsTheTopicsOfItsMembers(t *testing.T) {
	topic := partition.Topic{ID: partition.UUID{1}, Config: partition.TopicConfig{Name: jobs}}
	reads := func(m group.MemberInfo) bool {
		return newReader("g", group.Info{Members: []group.MemberInfo{m}}, nil).reads(topic)
	}
	require.True(t, reads(group.MemberInfo{Topics: []string{jobs}}), "before its assignment")
	require.True(t, reads(group.MemberInfo{Assigned: []partition.ID{{Topic: topic.ID}}}), "after it has unsubscribed")
	require.False(t, reads(group.MemberInfo{Topics: []string{"mail"}, Assigned: []partition.ID{{Topic: partition.UUID{2}}}}))
}

// commitInOpenTransaction commits as a Kafka producer does that has no consumer.
func (f *fixture) commitInOpenTransaction(name string, offset samsa.Offset) {
	ctx, router := f.t.Context(), unexported.Router(f.admin)
	f.commit("warm-up", at(10))
	synctest.Wait() // for the other coordinators of the new offsets topic, because these requests are not retried
	started, err := router.Transactions().InitTransactions(ctx, txn.InitRequest{Name: "tx", Owner: partition.UUID{1}, TimeoutMs: 600_000})
	f.must(err)
	require.Equal(f.t, partition.OK, started.Code)
	id, err := router.ResolvePartition(ctx, jobs, 0)
	f.must(err)
	resp, err := router.Transactions().CommitInTransaction(ctx, txn.CommitRequest{
		Name: "tx", Producer: started.Producer, Add: true, Group: name, MemberEpoch: offsets.NoMember, Kafka: true,
		Partitions: []offsets.PartitionCommit{{ID: id, Offset: offset, Epoch: -1}},
	})
	f.must(err)
	require.Equal(f.t, partition.OK, resp.Code)
}

func TestPendingCommitFreesNothing(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.commit("work", at(4))
		f.commitInOpenTransaction("work", 9)
		f.requireTrimmedTo(4)
	})
}

func TestRoundStopsAtAnOpenTransaction(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.inOpenTransaction(samsa.TransactorConfig{}, sendOne, func() {
			f.commit("work", at(11))
			began := time.Now()
			f.requireTrimmedTo(10)
			require.Less(f.t, time.Since(began), time.Second)
		})
	})
}

func TestRoundDeletesNothingAfterAnError(t *testing.T) {
	for name, denied := range map[string]func(samsa.Request) bool{
		"named group": func(r samsa.Request) bool { return r.Group == "work" },
		"other group": func(r samsa.Request) bool { return r.Group == "other" },
		"listing":     func(r samsa.Request) bool { return r.Operation == samsa.OpDescribe && r.Topic+r.Group == "" },
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, public, func(f *fixture) {
				f.commit("work", at(8))
				f.commit("other", at(3))
				f.step()
				f.deny(denied)
				f.requireTrimmedTo(0)
				f.onRequest(nil)
				f.step()
				f.requireStart(3)
			})
		})
	}
}

// The commits of a group without members come from a second request.
func TestRoundDeletesNothingIfCommitsAreNotReadable(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.commit("work", at(8))
		f.commit("other", at(3))
		var requests atomic.Int64
		f.deny(func(r samsa.Request) bool { return r.Group == "other" && requests.Add(1) > 1 })
		_, err := f.partitionRound().groups.describe("other")
		require.ErrorIs(f.t, err, samsa.ErrDenied)
	})
}

func TestRoundExaminesGroupsOnlyIfThatCanFreeRecords(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		requireOutcome := func(holder string) {
			o := f.trimmer.outcomes[at(0).TopicPartition]
			require.NoError(f.t, o.err)
			require.Equal(f.t, holder, o.holder)
		}
		f.commit("work", at(4))
		f.commit("other", at(4))
		f.requireTrimmedTo(4)
		f.deny(func(r samsa.Request) bool { return r.Group == "other" })
		f.step()
		requireOutcome("work")

		f.onRequest(nil)
		f.commit("work", at(6))
		f.commit("other", at(6))
		f.step()
		requireOutcome("work")

		f.commit("work", at(10))
		f.commit("other", at(10))
		f.step()
		require.Equal(f.t, afterRecord, f.step())
		f.deny(func(r samsa.Request) bool { return r.Group != "" })
		f.step()
		requireOutcome("")
	})
}

func TestRoundDeletesNothingWhileGroupsMayBeHidden(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		ctx := f.t.Context()
		f.commit("work", at(8))
		f.commit("other", at(3))
		f.must(f.admin.Grant(ctx, samsa.Grant{Principal: "*", May: samsa.MayConsume, Name: jobs, Group: "work"}))
		f.must(f.admin.CreateACLs(ctx, samsa.ACL{Principal: "*", Resource: samsa.ResourceTopic, Name: jobs, Operation: samsa.ACLDelete}))
		f.must(f.admin.EnforceACLs(ctx, true))
		f.requireTrimmedTo(0)
		f.must(f.admin.Grant(ctx, samsa.Grant{Principal: "*", May: samsa.MayTrim, Name: jobs}))
		f.requireTrimmedTo(3)
	})
}

func TestRoundSearchesTheGroupsOnceForAllTopics(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.create("mail")
		mail := at(8)
		mail.Topic = "mail"
		f.commit("work", at(8), mail)
		f.commit("other", at(9))
		time.Sleep(Delay) // a coordinator that is still loading would cause retries
		count := func() int64 {
			f.requests.Store(0)
			f.onRequest(func(r samsa.Request) error {
				if r.Topic != "" {
					f.requests.Add(-1)
				}
				return nil
			})
			f.step()
			return f.requests.Load()
		}
		forOne := count()
		f.trimmer.Add(Target{Topic: "mail", Groups: []string{"work"}, Public: true})
		require.Equal(f.t, forOne, count())
	})
}

func TestCommitBeyondTheEndFreesNothing(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.commit("work", at(11))
		f.requireTrimmedTo(0)
	})
}

func TestCommitThatIsNewerThanThePartitionInfoCounts(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.commit("work", at(10))
		offset, _, err := f.partitionRound().findBound(f.t.Context(), partition.InfoResponse{HighWatermark: 9})
		f.must(err)
		require.EqualValues(f.t, 10, offset)
	})
}

func (f *fixture) partitionRound() partitionRound {
	ctx, router := f.t.Context(), unexported.Router(f.Client())
	r := round{router, newGroupCache(ctx, router)}
	topic, err := r.findTopic(ctx, jobs)
	f.must(err)
	return partitionRound{r, public, topic, r.logIdentityOf(partition.ID{Topic: topic.ID})}
}

func TestStaleCommitFreesNoRecordThatReplacedALostOne(t *testing.T) {
	withBrokers(t, 5, public, func(f *fixture) {
		f.replaceRecords(func(end samsa.Position) { f.commit("work", end) })
		f.requireTrimmedTo(10)
	})
}

func TestBoundIsVoidInAReplacedLog(t *testing.T) {
	sample.Heavy(t)
	for name, c := range map[string]struct {
		brokers int
		replace func(f *fixture, before func())
	}{
		"truncated": {5, func(f *fixture, before func()) { f.replaceRecords(func(samsa.Position) { before() }) }},
		"recreated": {1, func(f *fixture, before func()) {
			before()
			f.must(f.admin.DeleteTopic(f.t.Context(), jobs))
			f.create(jobs)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withBrokers(t, c.brokers, public, func(f *fixture) {
				var interrupted partitionRound
				c.replace(f, func() {
					f.commit("work", at(8))
					f.step()
					interrupted = f.partitionRound()
				})
				synctest.Wait()
				ctx, cancel := context.WithTimeout(f.t.Context(), roundTimeout)
				defer cancel()
				require.ErrorIs(f.t, interrupted.deleteBefore(ctx, 8), errReplaced)
				f.commit("work", at(8))
				f.step()
				f.requireStart(0)
				f.step()
				f.requireStart(8)
			})
		})
	}
}

func TestNameOfAProcessStandsForItsInputGroup(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.commit(topics.InputGroup("work"), at(8))
		f.requireTrimmedTo(0) // there is no such process yet

		f.create(topics.InboxTopic("work"))
		replaced := at(3)
		f.commit("work", replaced)
		f.requireTrimmedTo(3)
		replaced.Metadata = deploy.Retire("")
		f.commit("work", replaced)
		f.requireTrimmedTo(8)
	})
}

func TestRoundLeavesOtherKindsOfTopicsAlone(t *testing.T) {
	for name, config := range map[string]samsa.TopicConfig{"compacted": {Name: jobs, Compact: true}, "key history": {Name: jobs, KeyHistory: true}} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, public, func(f *fixture) {
				f.must(f.admin.DeleteTopic(f.t.Context(), jobs))
				f.must(f.admin.CreateTopic(f.t.Context(), config))
				f.send(jobs, 0, 10)
				f.commit("work", at(8))
				f.requireTrimmedTo(0)
			})
		})
	}
}

func TestRoundLeavesATopicAloneDuringItsRestore(t *testing.T) {
	withFixture(t, Target{Topic: "restored", Groups: []string{"work"}, Public: true}, func(f *fixture) {
		config := samsa.TopicConfig{Name: "restored", Partitions: 1}
		_, err := unexported.Router(f.admin).Backups().RestoreTopic(f.t.Context(), partition.RestoreTopicRequest{Config: config, Mark: "m"})
		f.must(err)
		f.step()
		require.ErrorIs(f.t, f.trimmer.outcomes[samsa.TopicPartition{Topic: "restored", Partition: -1}].err, errRestoring)
	})
}
