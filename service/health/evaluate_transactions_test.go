package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestEvaluateTransactionsNamesOnlyBlockedReaders(t *testing.T) {
	blocked, free := samsa.TopicPartition{Topic: "orders"}, samsa.TopicPartition{Topic: "orders", Partition: 1}
	old := samsa.TransactionInfo{ID: "a b", Broker: 2, Status: "open", Age: 3 * time.Minute, Timeout: 10 * time.Minute, ProducerID: 7}
	with := func(groups []string, partitions ...samsa.TopicPartition) []samsa.TransactionInfo {
		t := old
		t.Groups, t.Partitions = groups, partitions
		return []samsa.TransactionInfo{t}
	}
	atLeader := []openAtLeader{{blocked, 7, 2 * time.Minute}}
	for name, tt := range map[string]struct {
		listed    []samsa.TransactionInfo
		listErr   string
		atLeaders []openAtLeader
		want      string // empty for no problem
	}{
		"no batch stored": {listed: with(nil, free)},
		"partitions and group": {
			listed: with([]string{"mail"}, blocked, free), atLeaders: atLeader,
			want: `Transaction "a b" in the process of broker 2 has been open for 3 minutes: it blocks the readers of orders/0, and new members of group mail. ` +
				"Check its owner, or run `samsa transaction abort ID`.",
		},
		"begun after the listing": {atLeaders: []openAtLeader{{blocked, 7, time.Second}}},
		"marker lost":             {atLeaders: atLeader, want: "producer 7 has been open for 2 minutes: it blocks the readers of orders/0, and its coordinator no longer knows it"},
		"marker lost, owner busy": {listed: with(nil, free), atLeaders: atLeader, want: "its coordinator no longer knows it"},
		"coordinator down":        {listErr: "no leader", atLeaders: atLeader, want: "its coordinator could not be asked"},
	} {
		s := snapshot{blockedAfter: time.Minute, openAtLeaders: tt.atLeaders,
			Transactions: tt.listed, TransactionsError: tt.listErr,
			Topics: []Topic{{Config: samsa.TopicConfig{Name: "orders"}, Partitions: []Partition{{HighWatermark: 5, Undecided: 2}, {ID: 1, HighWatermark: 5}}}}}
		if s.evaluateTransactions(); tt.want == "" {
			require.Empty(t, s.Problems, name)
			continue
		}
		require.Len(t, s.Problems, 1, name)
		require.Contains(t, s.Problems[0].String(), tt.want, name)
		require.Equal(t, []samsa.TopicPartition{blocked}, s.Problems[0].Partitions, name)
	}
}
