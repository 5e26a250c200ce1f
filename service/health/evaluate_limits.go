package health

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
)

const deleteGroupsRemedy = "delete unused groups with `samsa group delete 'PREFIX**'` or Config.GroupExpiry (-group-expiry)"

var limitTexts = []struct {
	kind            limits.Kind
	objects, remedy string
}{
	{limits.Partitions, "partitions", "delete unused topics with `samsa topic delete 'PREFIX**'`"},
	{limits.Groups, "groups", deleteGroupsRemedy},
	{limits.Members, "group members", "wait until its sessions have expired"},
	{limits.Offsets, "committed offsets", deleteGroupsRemedy},
	{limits.TransactionalIDs, "transactional IDs", "wait until its IDs have expired, a week after their last use; `samsa transaction list -all` shows them"},
	{limits.Transactions, "generated transactional IDs and open transactions", "wait until they have expired; `samsa transaction list -all` shows them"},
}

func (s *snapshot) evaluateLimits(b Broker) {
	for _, l := range b.Status.Limits {
		for _, text := range limitTexts {
			if text.kind.String() != l.Name || !limits.IsNear(l.Used, l.Max) {
				continue
			}
			share := ""
			if text.kind != limits.Partitions && s.sharesLimits(b.ID) {
				share = ", which is its share of the limit; the rest is reserved for a failover from other brokers"
			}
			s.add(Problem{
				Kind: NearLimit, Broker: b.ID,
				Message: fmt.Sprintf("Broker %d counts %d %s, and refuses new ones beyond %d%s.", b.ID, l.Used, text.objects, l.Max, share),
				Remedy: fmt.Sprintf("If a client creates them by mistake, stop it, and %s. Otherwise give the broker more memory, or raise %s.",
					text.remedy, text.kind.Setting()),
			})
		}
	}
}

// sharesLimits reports whether a broker could inherit coordinators. See [limits.Meter.SetShare].
func (s *snapshot) sharesLimits(id samsa.BrokerID) bool {
	t := s.topic(topics.Offsets)
	return t != nil && slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Leader != id && slices.Contains(p.Replicas, id) })
}
