package health

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

type ids = []samsa.BrokerID

var orders0 = samsa.TopicPartition{Topic: "orders"}

// healthySnapshot returns a cluster of n voters, with a topic "orders" of one partition on the
// first three of them.
func healthySnapshot(n int) *snapshot {
	s := &snapshot{Time: now, stallAfter: defaultStallAfter, statusErrs: make(map[samsa.BrokerID]error)}
	for id := samsa.BrokerID(1); int(id) <= n; id++ {
		status := &samsa.BrokerStatus{ID: id, Voting: true, DiskFree: 50 << 30, DiskTotal: 100 << 30, Replicas: []samsa.ReplicaStatus{{TopicPartition: orders0}}}
		s.Brokers = append(s.Brokers, Broker{ID: id, Replicas: 1, Voter: true, Status: status})
		s.Cluster.Voters = append(s.Cluster.Voters, id)
	}
	s.Cluster.Controller = 1
	replicas := s.Cluster.Voters[:min(n, 3)]
	p := Partition{Leader: 1, Replicas: slices.Clone(replicas), ISR: slices.Clone(replicas), MinISR: min(n, 2)}
	s.Topics = []Topic{{Config: samsa.TopicConfig{Name: "orders"}, Partitions: []Partition{p}}}
	return s
}

func (s *snapshot) orders() *Partition { return s.partition(orders0) }

func (s *snapshot) failStatus(id samsa.BrokerID, err error) {
	s.broker(id).Status, s.broker(id).Error, s.statusErrs[id] = nil, err.Error(), err
}

// fence takes brokers down, as the controller would.
func (s *snapshot) fence(down ...samsa.BrokerID) {
	for _, id := range down {
		s.broker(id).Fenced = true
		s.failStatus(id, context.DeadlineExceeded)
	}
	s.orders().ISR = slices.DeleteFunc(s.orders().ISR, func(id samsa.BrokerID) bool { return slices.Contains(down, id) })
}

func kindsOf(r Report) (kinds []Kind) {
	for _, p := range r.Problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestEvaluateCluster(t *testing.T) {
	disk := func(free, total, logs int64) func(*snapshot) {
		return func(s *snapshot) {
			status := s.broker(1).Status
			status.DiskFree, status.DiskTotal, status.Replicas[0].Bytes = free, total, logs
		}
	}
	certificate := func(age, left time.Duration) func(*snapshot) {
		return func(s *snapshot) {
			s.broker(1).Status.CertificateNotBefore, s.broker(1).Status.CertificateNotAfter = now.Add(-age), now.Add(left)
		}
	}
	const day = 24 * time.Hour
	for _, tc := range []struct {
		name            string
		size            int
		change          func(*snapshot)
		want            []Kind
		unhealthy       bool
		brokers, disks  int
		mention, reason string
	}{
		{name: "one broker", size: 1, reason: "only one broker"},
		{name: "two brokers", size: 2, disks: 1},
		{name: "three brokers", size: 3, brokers: 1, disks: 2},
		{name: "five brokers are limited by three replicas", size: 5, brokers: 1, disks: 2, reason: "orders/0"},
		{name: "five brokers without topics", size: 5, change: func(s *snapshot) { s.Topics = nil }, brokers: 2, disks: 4},
		{
			name: "follower down", size: 3, change: func(s *snapshot) { s.fence(3) },
			want: []Kind{UnderReplicated, BrokerDown}, unhealthy: true, disks: 1, mention: "Start broker 3.",
		},
		{
			name: "broker without replicas down", size: 5, change: func(s *snapshot) { s.fence(5) },
			want: []Kind{BrokerDown}, brokers: 1, disks: 2, mention: "samsa broker drain 5",
		},
		{
			name: "follower lags", size: 3, change: func(s *snapshot) { s.orders().ISR = ids{1, 2} },
			want: []Kind{UnderReplicated}, unhealthy: true, disks: 1, mention: "Wait for broker 3", reason: "orders/0 has 2",
		},
		{
			name: "replica being added", size: 5, brokers: 1, disks: 2,
			change: func(s *snapshot) { s.orders().Replicas, s.orders().Adding = ids{1, 2, 3, 4}, ids{4} },
		},
		{
			name: "below MinISR", size: 5, change: func(s *snapshot) { s.fence(2, 3) },
			want: []Kind{BelowMinISR, BrokerDown, BrokerDown}, unhealthy: true, mention: "Start brokers 2,3.",
		},
		{
			name: "followers cannot reach the leader", size: 3,
			change: func(s *snapshot) {
				s.orders().ISR = ids{1, 2}
				s.broker(2).Status.Unreachable = ids{1}
				s.broker(2).Status.Stalled = ids{1}
				s.broker(3).Status.Unreachable = ids{1}
			},
			want: []Kind{LeaderCutOff}, unhealthy: true, disks: 1, mention: "Brokers 2,3 cannot fetch from broker 1.", reason: "orders/0 cannot commit",
		},
		{
			name: "unreachable leader is alone in the ISR", size: 3,
			change: func(s *snapshot) {
				s.orders().ISR = ids{1}
				s.broker(2).Status.Unreachable = ids{1}
				s.broker(2).Status.Stalled = ids{1}
				s.broker(3).Status.Unreachable = ids{1}
			},
			want: []Kind{BelowMinISR}, unhealthy: true, mention: "If you cannot fix the links, stop broker 1, so that another replica takes over.",
		},
		{
			name: "only the probes of the leader fail", size: 3, brokers: 1, disks: 2,
			change: func(s *snapshot) {
				s.broker(2).Status.Unreachable = ids{1}
				s.broker(3).Status.Unreachable = ids{1}
			},
		},
		{
			name: "one follower cannot reach the leader", size: 3,
			change: func(s *snapshot) {
				s.orders().ISR = ids{1, 2}
				s.broker(3).Status.Unreachable = ids{1}
			},
			want: []Kind{UnderReplicated}, unhealthy: true, disks: 1, mention: "Broker 3 cannot fetch from broker 1.", reason: "orders/0 has 2",
		},
		{
			name: "only the leader cannot reach the others", size: 3, brokers: 1, disks: 2,
			change: func(s *snapshot) { s.broker(1).Status.Unreachable = ids{2, 3} },
		},
		{
			name: "no controller to fence a silent leader", size: 3,
			change: func(s *snapshot) { s.Cluster.Controller, s.broker(1).Silent, s.broker(2).Silent = 0, true, true },
			want:   []Kind{NoController, Offline, BrokerDown, BrokerDown}, unhealthy: true, mention: "samsa recover", reason: "no controller",
		},
		{
			name: "nothing responds, although the metadata looks healthy", size: 1,
			change: func(s *snapshot) { s.syncErr = samsa.ErrClosed; s.failStatus(1, samsa.ErrClosed) },
			want:   []Kind{NoLiveBroker, Unchecked, Unchecked}, unhealthy: true,
		},
		{
			name: "cluster not formed", size: 3, change: func(s *snapshot) { s.Cluster.Controller, s.Brokers, s.Topics = 0, nil, nil },
			want: []Kind{NoLiveBroker, NoController}, unhealthy: true,
		},
		{
			name: "lost vote", size: 3, change: func(s *snapshot) { s.broker(3).Status.Voting = false },
			want: []Kind{LostVote}, unhealthy: true, disks: 1, mention: "samsa voter add 3", reason: "2 of 3 votes",
		},
		{
			name: "one voter among three brokers", size: 3, change: func(s *snapshot) { s.Cluster.Voters = ids{1} },
			want: []Kind{FewVoters}, mention: "samsa voter add",
		},
		{
			name: "founder of a recovered cluster", size: 3,
			change: func(s *snapshot) {
				s.fence(2, 3)
				s.Cluster.Voters, s.orders().MinISR, s.broker(1).Addr = ids{1}, 1, "founder"
				s.broker(2).Addr, s.broker(2).Voter, s.broker(3).Addr, s.broker(3).Voter = "", false, "", false
			},
			want: []Kind{UnderReplicated, BrokerDown, BrokerDown, FewVoters}, unhealthy: true, mention: "Former voters get their votes back",
		},
		{name: "stopping broker", size: 3, change: func(s *snapshot) { s.broker(3).Stopping = true }, disks: 1},
		{
			name: "damaged follower", size: 3, change: func(s *snapshot) { s.broker(2).Status.Replicas[0].Damage = "bad checksum" },
			want: []Kind{Damaged}, unhealthy: true, disks: 1, mention: "bad checksum. The broker rebuilds",
		},
		{
			name: "only replica damaged", size: 1,
			change: func(s *snapshot) { s.broker(1).Status.Replicas[0].Damage, s.orders().Leader = "bad checksum", 0 },
			want:   []Kind{Offline, Damaged}, unhealthy: true, mention: "samsa repair",
		},
		{
			name: "single replica", size: 3, change: func(s *snapshot) { *s.orders() = Partition{Leader: 1, Replicas: ids{1}, ISR: ids{1}, MinISR: 1} },
			want: []Kind{SingleReplica}, mention: "samsa resize 1,2,3",
		},
		{
			name: "single replica beside a broker that hosts none", size: 2,
			change: func(s *snapshot) {
				s.broker(2).VoterOnly, *s.orders() = true, Partition{Leader: 1, Replicas: ids{1}, ISR: ids{1}, MinISR: 1}
			},
		},
		{
			name: "single replica beside drained brokers", size: 3,
			change: func(s *snapshot) {
				s.Cluster.Voters, *s.orders() = ids{1}, Partition{Leader: 1, Replicas: ids{1}, ISR: ids{1}, MinISR: 1}
				s.broker(2).Drained, s.broker(3).Drained = true, true
				s.fence(3)
				s.broker(3).Voter, s.broker(3).Replicas = false, 0
			},
		},
		{name: "no free byte", size: 1, change: disk(0, -1, 0), want: []Kind{DiskFull}, unhealthy: true},
		{name: "no space for a transaction", size: 1, change: disk(33<<20-1, 1<<30, 0), want: []Kind{DiskFull}, unhealthy: true, mention: "you must act"},
		{name: "space for one transaction", size: 1, change: disk(33<<20, 1<<30, 0), want: []Kind{DiskFull}, unhealthy: true, mention: "can still finish"},
		{name: "only the space for handlers", size: 1, change: disk(96<<20, 1<<30, 0), want: []Kind{DiskFull}, unhealthy: true, mention: "can still finish"},
		{name: "one byte for new work", size: 1, change: disk(96<<20+1, 1<<30, 0), want: []Kind{DiskLow}},
		{name: "small limit with space left", size: 1, change: disk(8<<20, 16<<20, 0)},
		{name: "disk marked full", size: 1, change: func(s *snapshot) { s.broker(1).Full = true }, want: []Kind{DiskFull}, unhealthy: true},
		{name: "disk of unknown size", size: 1, change: disk(-1, -1, 0)},
		{name: "14 % free", size: 1, change: disk(7<<30, 50<<30, 0), want: []Kind{DiskLow}, mention: "7.0 GiB"},
		{name: "16 % free", size: 1, change: disk(8<<30, 50<<30, 0)},
		{name: "large disk filled by others", size: 1, change: disk(100<<30, 1<<40, 1<<30)},
		{name: "large disk filled by the broker", size: 1, change: disk(100<<30, 1<<40, 900<<30), want: []Kind{DiskLow}},
		{name: "little free of an unknown total", size: 1, change: disk(100<<20, -1, 0), want: []Kind{DiskLow}},
		{
			name: "hung disk is not full", size: 3, want: []Kind{DiskHung}, disks: 1, unhealthy: true,
			change: func(s *snapshot) { s.broker(3).Full, s.broker(3).Status.DiskWait = true, 4*time.Second },
		},
		{
			name: "hung disk of a fenced broker", size: 3, want: []Kind{DiskHung, UnderReplicated, BrokerDown}, disks: 1, unhealthy: true,
			change: func(s *snapshot) { s.broker(3).Fenced, s.broker(3).Status.DiskWait = true, time.Minute },
		},
		{
			name: "disk too slow to measure", size: 1, want: []Kind{Unchecked},
			change: func(s *snapshot) { s.broker(1).Status.DiskFree, s.broker(1).Status.DiskWait = -1, time.Second },
		},
		{name: "short-lived certificate at half time", size: 1, change: certificate(time.Hour, time.Hour)},
		{name: "certificate not renewed", size: 1, change: certificate(80*day, 10*day), want: []Kind{CertificateExpiring}, mention: "in 10 days"},
		{name: "authority with a year left", size: 1, change: certificate(9*365*day, 365*day)},
		{name: "certificate expired", size: 1, change: certificate(day, -time.Hour), want: []Kind{CertificateExpiring}, mention: "expired at"},
		{
			name: "older release", size: 3, change: func(s *snapshot) { s.failStatus(2, samsa.ErrUnsupported) },
			want: []Kind{Unchecked}, brokers: 1, disks: 2, mention: "Upgrade",
		},
		{
			name: "live broker that does not respond", size: 3, change: func(s *snapshot) { s.failStatus(2, context.DeadlineExceeded) },
			want: []Kind{Unchecked}, disks: 1,
		},
		{name: "hidden replicas", size: 1, change: func(s *snapshot) { s.broker(1).Status.HiddenReplicas = 2 }, want: []Kind{Unchecked}, mention: "Authorize"},
		{name: "groups not listed", size: 1, change: func(s *snapshot) { s.GroupsError = "timeout" }, want: []Kind{Unchecked}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := healthySnapshot(tc.size)
			if tc.change != nil {
				tc.change(s)
			}
			r := evaluate(*s)
			require.Equal(t, tc.want, kindsOf(r))
			require.Equal(t, !tc.unhealthy, r.Healthy())
			require.Equal(t, []int{tc.brokers, tc.disks}, []int{r.Tolerance.Brokers, r.Tolerance.Disks}, r.Tolerance)
			require.Contains(t, fmt.Sprint(r.Problems), tc.mention)
			require.Contains(t, r.Tolerance.Reason, tc.reason)
			for _, p := range r.Problems {
				require.Regexp(t, `^[A-Z0-9].*\.$`, p.Message)
				require.Regexp(t, `^[A-Z].*\.$`, p.Remedy)
			}
		})
	}
}

func TestEvaluateAggregatesPartitions(t *testing.T) {
	s := healthySnapshot(3)
	s.fence(3)
	for id := range samsa.PartitionID(9999) {
		p := *s.orders()
		p.ID = id + 1
		s.Topics[0].Partitions = append(s.Topics[0].Partitions, p)
	}
	r := evaluate(*s)
	require.Equal(t, []Kind{UnderReplicated, BrokerDown}, kindsOf(r))
	require.Len(t, r.Problems[0].Partitions, 10_000)
	require.Equal(t, "orders", r.Problems[0].Topic)
	require.Equal(t, "A replica is not in sync in 10000 partitions: orders/0, orders/1, orders/2, orders/3, orders/4 and 9995 more.", r.Problems[0].Message)
}

func TestEvaluateGroupProgress(t *testing.T) {
	orders1 := samsa.TopicPartition{Topic: "orders", Partition: 1}
	type owners = [][]samsa.TopicPartition
	type commits = map[samsa.TopicPartition]time.Time
	long, recently := now.Add(-time.Hour), now.Add(-time.Second)
	for _, tc := range []struct {
		name    string
		members owners
		commits commits
		age     time.Duration // of the backlog of orders/0
		want    []Kind
		mention string
	}{
		{"new record in an idle topic", owners{{orders0}}, commits{orders0: long}, time.Second, nil, ""},
		{"slow but moving", owners{{orders0}}, commits{orders0: recently}, time.Hour, nil, ""},
		{"member is busy with its other partition", owners{{orders0, orders1}}, commits{orders0: long, orders1: recently}, time.Hour, nil, ""},
		{"one of two members hangs", owners{{orders0}, {orders1}}, commits{orders0: long, orders1: recently}, time.Hour, []Kind{StalledGroup}, "samsa group evict mail"},
		{"no members", nil, commits{orders0: long}, time.Hour, []Kind{StalledGroup}, "samsa group delete mail"},
		{"consumers are restarting", nil, commits{orders0: recently}, time.Hour, nil, ""},
		{"no member subscribes", owners{{orders1}}, commits{orders0: long, orders1: recently}, time.Hour, []Kind{StalledGroup}, "no member consumes"},
		{"commit time unknown", owners{{orders0}}, nil, time.Hour, []Kind{Unchecked}, "last commit is unknown"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			info := samsa.GroupInfo{Name: "mail", Partitions: []samsa.GroupPartition{{TopicPartition: orders0, End: 5, Lag: 5}, {TopicPartition: orders1}}}
			for _, assigned := range tc.members {
				info.Members = append(info.Members, samsa.MemberInfo{Assigned: assigned})
			}
			backlogs := findBacklogs(info, tc.commits, now)
			require.Len(t, backlogs, 1)
			backlogs[0].age = tc.age
			s := healthySnapshot(1)
			s.Groups, s.backlogs = []Group{{GroupInfo: info}}, map[string][]backlog{"mail": backlogs}
			r := evaluate(*s)
			require.Equal(t, tc.want, kindsOf(r))
			require.Contains(t, fmt.Sprint(r.Problems), tc.mention)
			require.Equal(t, r.Count(StalledGroup) == 1, r.Groups[0].Stalled)
			require.True(t, r.Healthy(), "an application's trouble is not the cluster's")
		})
	}
}

func TestEvaluateKeepsUnusualGroupNamesOutOfCommands(t *testing.T) {
	s := healthySnapshot(1)
	s.Groups = []Group{{Name: "a; b\x1b`c", DeadLetters: 1}}
	p := evaluate(*s).Problems[0]
	require.Equal(t, "Group \"a; b\\x1b`c\" has 1 dead letter.", p.Message)
	require.Contains(t, p.Remedy, "`samsa dead list GROUP`")
	require.Equal(t, s.Groups[0].Name, p.Group)
}

func TestProblemsRoundTripThroughJSON(t *testing.T) {
	s := healthySnapshot(3)
	s.fence(3)
	want := evaluate(*s).Problems
	text, err := json.Marshal(want)
	require.NoError(t, err)
	require.Contains(t, string(text), `"Kind":"under_replicated","Severity":"degraded"`)
	var got []Problem
	require.NoError(t, json.Unmarshal(text, &got))
	require.Equal(t, want, got)
	require.ErrorContains(t, new(Severity).UnmarshalText(nil), "unknown severity")
}

func TestNearLimitSaysWhenTheMaximumIsAShare(t *testing.T) {
	s := healthySnapshot(3)
	s.Topics[0].Config.Name = topics.Offsets
	for _, b := range s.Brokers[:2] {
		b.Status.Limits = []samsa.LimitStatus{{Name: "groups", Used: 20, Max: 20}, {Name: "partitions", Used: 9, Max: 9}}
		s.evaluateLimits(b)
	}
	require.Contains(t, s.Problems[0].Message, "beyond 20.", "broker 1 has all coordinators")
	require.Contains(t, s.Problems[2].Message, "beyond 20, which is its share")
	require.Contains(t, s.Problems[3].Message, "beyond 9.")
}
