package blackbox

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

func runWithThreeBrokers(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{{Name: topic}}})
		f := &fixture{Assertions: require.New(t), t: t, ctx: t.Context(), cluster: c, client: c.Client()}
		f.start()
		test(f)
	})
}

// unrepeatable returns a job that is delivered each time that its command is applied.
func unrepeatable(id string) scheduler.Request {
	req := request(id, 0)
	req.Replace = true
	return req
}

func (f *fixture) command(req scheduler.Request) samsa.Record {
	rec, err := f.service.Command(f.ctx, req)
	f.NoError(err)
	return rec
}

func TestRestoreWithoutTheGroupAppliesEachCommandOnce(t *testing.T) {
	run(t, func(f *fixture) {
		applied, unapplied := f.command(unrepeatable("a")), f.command(unrepeatable("a"))
		applied.Time, unapplied.Time = time.Now(), time.Now()
		f.NoError(f.produce(applied))
		f.advance(time.Second)
		f.stop()
		f.NoError(f.produce(unapplied))
		f.NoError(f.client.Group(group).Delete(f.ctx))
		store := storetest.Memory()
		_, err := backup.Once(f.ctx, f.client, store, backup.Config{})
		f.NoError(err)
		for _, name := range unexported.KnownTopics(f.client) {
			f.NoError(f.client.DeleteTopic(f.ctx, name))
		}
		_, err = backup.Restore(f.ctx, f.client, store, backup.RestoreConfig{NewIDs: true})
		f.NoError(err)
		f.start()
		f.send("b", 0)
		f.requireValues(topic, "a", "a", "b")
	})
}

func TestCommandsThatFollowATruncationAreApplied(t *testing.T) {
	sample.Heavy(t)
	for _, running := range []bool{false, true} {
		for _, later := range []int{0, 1, 5} { // the log is shorter or longer than it was
			t.Run(fmt.Sprint("running=", running, ",later=", later), func(t *testing.T) {
				run(t, func(f *fixture) {
					f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: commandTopic, Retention: -1, RetentionBytes: -1, Durability: samsa.Unsynced}))
					want := []string{"kept", "x", "y", "z"}
					var commands []samsa.Record
					for i := range later {
						want, commands = append(want, fmt.Sprint(i)), append(commands, f.command(unrepeatable(fmt.Sprint(i))))
					}
					f.NoError(f.service.Send(f.ctx, unrepeatable("kept")))
					f.NoError(f.cluster.Broker(1).Close()) // syncs that command
					f.NoError(f.cluster.Kill(1))
					f.NoError(f.cluster.Restart(f.ctx, 1))
					for _, id := range want[1:4] {
						f.send(id, 0)
					}
					if f.cluster.WaitIdle(f.t); !running {
						f.stop()
					}
					f.NoError(f.cluster.Kill(1))
					f.NoError(f.cluster.Disk(1).PowerFailKeeping(0, rand.New(rand.NewSource(1))))
					f.NoError(f.cluster.Restart(f.ctx, 1))
					if f.NoError(f.produce(commands...)); !running {
						f.start()
					}
					// A send that meets the change of the leader's epoch would have an unknown outcome.
					_, err := f.client.Topic(commandTopic).Partition(0).Info(f.ctx)
					f.NoError(err)
					synctest.Wait()
					f.send("last", 0)
					f.advance(5 * time.Minute)
					f.requireValues(topic, append(want, "last")...)
					f.requireValues(commandTopic)
					f.Contains(f.logged(), "job commands lost")
				})
			})
		}
	}
}

func TestJobsWaitWhileTheDiskIsFull(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		f.send("a", 2*time.Minute)
		disk := f.cluster.Disk(1)
		disk.Limit(disk.Used())
		time.Sleep(5 * time.Minute)
		f.ErrorIs(f.service.Send(f.ctx, request("refused", 0)), partition.DiskFull)
		f.requireValues(topic)
		disk.Limit(-1)
		f.advance(2 * time.Minute)
		f.send("b", 0)
		f.requireValues(topic, "a", "b")
		f.Equal(1, strings.Count(f.logged(), "job scheduler keeps failing"), f.logged())
	})
}

func TestOwnerWithAnOutvotedClockKeepsJobsAndIDs(t *testing.T) {
	for _, offset := range []time.Duration{1000 * day, -1000 * day} {
		runWithThreeBrokers(t, func(f *fixture) {
			f.send("a", 0)
			f.send("b", 20*time.Minute)
			f.stop()
			leader, err := f.cluster.Leader(f.ctx, tableTopic, 0) // it accepts the timestamps of its own clock
			f.NoError(err)
			f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: topic, MaxTimestampAhead: -1})) // as if it led that too
			f.client = f.cluster.Broker(leader).Client()
			f.start()
			f.advance(15 * time.Second)
			f.NoError(f.cluster.SetClockOffset(leader, offset))
			f.send("a", 0)
			f.advance(10 * time.Minute)
			f.requireValues(topic, "a")
			f.advance(11 * time.Minute)
			f.requireValues(topic, "a", "b")
			f.Empty(f.logged())
		})
	}
}

func TestOwnerFollowsTheClockOfASingleBroker(t *testing.T) {
	runWith(t, samsa.Config{}, func(f *fixture) {
		f.send("a", day)
		f.stop()
		f.NoError(f.cluster.SetClockOffset(1, 2*day))
		f.client = f.cluster.Broker(1).Client()
		f.start()
		f.advance(time.Minute)
		f.requireValues(topic, "a")
	})
}

func TestUnauthorizedCandidateNeitherDelaysJobsNorKeepsLogging(t *testing.T) {
	sample.Heavy(t)
	for _, denied := range []samsa.Request{
		{Operation: samsa.OpJoin, Group: group},
		{Operation: samsa.OpTransact},
		{Operation: samsa.OpRead, Topic: commandTopic},
		{Operation: samsa.OpRead, Topic: tableTopic},
		{Operation: samsa.OpWrite, Topic: topic},
	} {
		t.Run(string(denied.Operation)+denied.Topic, func(t *testing.T) {
			authorize := func(r samsa.Request) error {
				if r.Operation == denied.Operation && r.Topic == denied.Topic && r.Group == denied.Group {
					return errors.New("another application")
				}
				return nil
			}
			runWith(t, samsa.Config{Authorize: authorize}, func(f *fixture) {
				f.client = f.cluster.Broker(1).Client() // which may do everything
				for i := range 4 {
					s, stop := startService(f.t, f.client, slog.New(slog.DiscardHandler))
					began := time.Now()
					f.NoError(s.Send(f.ctx, request(fmt.Sprint("now", i), 0)))
					f.Less(time.Since(began), 3*time.Second)
					f.NoError(s.Send(f.ctx, request(fmt.Sprint("later", i), time.Minute)))
					stop()
					time.Sleep(30 * time.Minute) // only the unauthorized service runs
				}
				f.Equal(1, strings.Count(f.logged(), "\n"), f.logged())
			})
		})
	}
}

func TestHealthComparesMinISRWithThatOfTheTopic(t *testing.T) {
	runWithThreeBrokers(t, func(f *fixture) {
		f.send("a", day)
		f.requireProblems()
		for _, name := range []string{topic, commandTopic} {
			f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: name, MinISR: 3}))
			f.requireProblems(health.MinISRMismatch)
		}
		f.Contains(health.Check(f.ctx, health.Config{Client: f.client}).Problems[0].Remedy, "samsa topic alter "+tableTopic+" -min-isr 3")
		f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: tableTopic, MinISR: 3}))
		f.requireProblems()
	})
}

func TestSendWaitsForNoTimer(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("first", 0)
		f.advance(time.Second)
		began := time.Now()
		for i := range 10 {
			f.send(fmt.Sprint(i), time.Duration(i%2)*day)
		}
		f.Zero(time.Since(began))
	})
}

func TestListFindsTheJobsOfACopiedTable(t *testing.T) {
	run(t, func(f *fixture) {
		for i := range 5 {
			f.send(fmt.Sprint(i), time.Minute)
		}
		recs := readAll(f.t, f.client, tableTopic)
		for _, name := range []string{tableTopic, commandTopic} {
			f.NoError(f.client.DeleteTopic(f.ctx, name))
			f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: name, Retention: -1, RetentionBytes: -1}))
		}
		f.NoError(f.produce(recs...))
		f.advance(time.Hour) // no owner takes over before the copy is compacted
		jobs, err := listJobs(f.ctx, f.client, topic, 10)
		f.NoError(err)
		f.Len(jobs, 5)
		f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: tableTopic, Compact: true}))
		f.advance(time.Minute)
		f.requireValues(topic, "0", "1", "2", "3", "4")
	})
}

func TestOwnerThatStartsWithAWrongClockWaitsForItsPeers(t *testing.T) {
	runWithThreeBrokers(t, func(f *fixture) {
		f.send("a", 20*time.Minute)
		f.stop()
		for _, name := range []string{topic, tableTopic} { // as if the owner led both
			f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: name, MaxTimestampAhead: -1}))
		}
		time.Sleep(time.Minute)
		f.NoError(f.cluster.Kill(1))
		time.Sleep(10 * time.Second)
		f.NoError(f.cluster.SetClockOffset(1, 1000*day))
		f.NoError(f.cluster.Restart(f.ctx, 1))
		f.client = f.cluster.Broker(1).Client()
		f.start()
		f.advance(10 * time.Minute)
		f.requireValues(topic)
		f.advance(10 * time.Minute)
		f.requireValues(topic, "a")
	})
}
