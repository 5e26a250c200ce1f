package kafkaclients

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A client's transact function runs these transactions with the transactional ID "writer". Each writes
// to the topic "out", and waits for the acknowledgement before it ends.
//
//  1. It commits the value "committed".
//  2. It aborts the value "aborted".
//  3. It writes the value "fenced", and starts a second producer. The first one's commit must fail.
//  4. The second producer copies transactionInputs values from the topic "in", which the group "copier"
//     reads with read_committed. It commits the offsets in the same transactions.
const transactionInputs = 20

func TestClientsCommitAbortFenceAndCopyInTransactions(t *testing.T) {
	for _, client := range clients {
		if client.transact == nil {
			continue
		}
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			client.skipIfMissing(t)
			brokers := startListenerCluster(t, 3)
			for _, topic := range []string{"in", "out"} {
				require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2, KeyHash: samsa.Murmur2}))
			}
			want := append(writeInputsAmongAbortedRecords(t, brokers.Client()), "committed")
			client.transact(t, brokers.peers[1])

			require.ElementsMatch(t, want, committedValues(t, brokers.Client(), "out"))
			require.NoError(t, brokers.WaitLagZero(t.Context(), "copier"))
			info, err := brokers.Client().Group("copier").Info(t.Context())
			require.NoError(t, err)
			require.Len(t, info.Partitions, 2)
		})
	}
}

// writeInputsAmongAbortedRecords follows each input with an aborted record, and returns the inputs.
func writeInputsAmongAbortedRecords(t *testing.T, client *samsa.Client) (values []string) {
	transactor, err := client.NewTransactor(samsa.TransactorConfig{})
	require.NoError(t, err)
	defer transactor.Close()
	errAbort := errors.New("abort")
	for i := range transactionInputs {
		value := fmt.Sprint("input ", i)
		values = append(values, value)
		require.NoError(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			return tx.Send(samsa.Record{Topic: "in", Key: []byte(value), Value: []byte(value)})
		}))
		require.ErrorIs(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			return errors.Join(tx.Send(samsa.Record{Topic: "in", Key: []byte(value), Value: []byte("aborted input")}), tx.Flush(), errAbort)
		}), errAbort)
	}
	return values
}

// committedValues returns the values in partitions 0 and 1 of a topic, once its open transactions have ended.
func committedValues(t *testing.T, client *samsa.Client, topic string) (values []string) {
	for p := range samsa.PartitionID(2) {
		part := client.Topic(topic).Partition(p)
		info, err := part.Info(t.Context())
		require.NoError(t, err)
		for rec, err := range part.Range(t.Context(), 0, info.HighWatermark) {
			require.NoError(t, err)
			values = append(values, string(rec.Value))
		}
	}
	return values
}

func TestKafkaToolsDescribeAndAbortATransaction(t *testing.T) {
	javaClient.skipIfMissing(t)
	t.Parallel()
	brokers := startListenerCluster(t, 3)
	require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "out", Partitions: 2}))
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.TransactionalID("stuck"), kgo.TransactionTimeout(10*time.Minute),
		kgo.DefaultProduceTopic("out"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	defer cl.Close()
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}).FirstErr())
	for _, step := range [][2]string{
		{"list", `stuck\s+\d\s+\d+\s+Ongoing`},
		{"describe --transactional-id stuck", `Ongoing\s+600000.*out-[01],out-[01]`},
		{"describe-producers --topic out --partition 0", `(?m)^\d+\s+0\s+-1\s+0\s+\d+\s+0\s*$`},
		{"abort --topic out --partition 0 --start-offset 0", `^$`},
	} {
		out, err := kafkaToolCommand(t.Context(), "TransactionsCommand", brokers.peers[1], strings.Fields(step[0])...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Regexp(t, step[1], string(out))
	}
	require.ErrorIs(t, cl.EndTransaction(t.Context(), kgo.TryCommit), kerr.ProducerFenced)
	require.Empty(t, committedValues(t, brokers.Client(), "out"))
}
