//go:build unix

package kafkaclients

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

var bankKills = flag.Int("bank.kills", 2, "`number` of kills in TestStreamsBankKeepsItsSum. Each further pair of them adds a pause of a broker and one of a worker")

const (
	bankAccounts = 8

	// bankPause exceeds the application's session and transaction timeouts, so a paused worker becomes a zombie.
	bankPause = 4 * time.Second
)

// TestStreamsBankKeepsItsSum runs a Kafka Streams application with exactly_once_v2 in two processes, while
// workers and brokers are killed and paused. Every transfer must be debited, credited and added up once.
func TestStreamsBankKeepsItsSum(t *testing.T) {
	javaClient.skipIfMissing(t)
	t.Parallel()
	brokers := startListenerCluster(t, 3)
	for _, topic := range []string{"transfers", "debits", "credits", "balances"} {
		require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2, Replicas: 3, KeyHash: samsa.Murmur2}))
	}
	workers := []*bankWorker{startBankWorker(t, brokers), startBankWorker(t, brokers)}
	bank := newBank(t, brokers)
	bank.transferFor(time.Second, workers)

	for i := range *bankKills {
		w, id := rand.IntN(len(workers)), samsa.BrokerID(1+rand.IntN(3))
		if i%2 == 0 {
			if i >= 2 {
				require.NoError(t, workers[w].cmd.Process.Signal(syscall.SIGSTOP))
				bank.send(bankPause)
				require.NoError(t, workers[w].cmd.Process.Signal(syscall.SIGCONT))
				bank.transferFor(time.Second, workers)
			}
			workers[w].kill()
			workers[w] = startBankWorker(t, brokers)
		} else {
			if i >= 2 {
				brokers.Pause(id)
				bank.send(rand.N(bankPause))
				brokers.Resume(id)
				bank.transferFor(time.Second, workers)
			}
			require.NoError(t, brokers.PowerFail(id))
			bank.send(time.Second)
			brokers.restartBroker(t, id)
		}
		bank.transferFor(time.Second, workers)
	}

	require.NoError(t, bank.client.Flush(t.Context()))
	require.NoError(t, bank.produced.Err())
	bank.awaitEntries(2*bank.transfers, workers)
	require.NoError(t, brokers.WaitLagZero(t.Context(), "bank"))
	for topic, want := range map[string]int{"debits": bank.transfers, "credits": bank.transfers, "balances": 2 * bank.transfers} {
		require.Len(t, committedValues(t, brokers.Client(), topic), want, topic)
	}
	require.Equal(t, bank.want, bank.got)
	sum := 0
	for balance := range maps.Values(bank.got) {
		sum += balance
	}
	require.Zero(t, sum)
	t.Logf("%d transfers, %d kills", bank.transfers, *bankKills)
}

// A bank sends transfers, and reads the balances with read_committed.
type bank struct {
	t         *testing.T
	client    *kgo.Client
	produced  kgo.FirstErrPromise
	transfers int            // sent
	entries   int            // read from "balances"; two per transfer
	want, got map[string]int // balances by account
}

func newBank(t *testing.T, brokers *listenerCluster) *bank {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.DefaultProduceTopic("transfers"), kgo.ConsumeTopics("balances"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return &bank{t: t, client: cl, want: make(map[string]int), got: make(map[string]int)}
}

// send sends a transfer and reads balances every few milliseconds, for the time d.
func (b *bank) send(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		from, to, amount := strconv.Itoa(rand.IntN(bankAccounts)), strconv.Itoa(rand.IntN(bankAccounts)), 1+rand.IntN(1000)
		b.want[from] -= amount
		b.want[to] += amount
		b.transfers++
		b.client.Produce(b.t.Context(), kgo.KeyStringRecord(strconv.Itoa(b.transfers), fmt.Sprint(from, " ", to, " ", amount)), b.produced.Promise())
		b.read(b.client.PollFetches(nil)) //nolint:staticcheck // nil returns what is buffered
	}
}

// transferFor sends transfers for at least the time d, and until the application has handled the earlier
// ones. The next fault therefore hits it at work.
func (b *bank) transferFor(d time.Duration, workers []*bankWorker) {
	earlier := max(2*b.transfers, 1)
	for deadline := time.Now().Add(2 * waitTimeout); b.entries < earlier; b.send(d / 10) {
		b.requireProgress(deadline, workers)
	}
	b.send(d)
}

func (b *bank) awaitEntries(n int, workers []*bankWorker) {
	for deadline := time.Now().Add(2 * waitTimeout); b.entries < n; {
		b.requireProgress(deadline, workers)
		ctx, cancel := context.WithTimeout(b.t.Context(), time.Second)
		b.read(b.client.PollFetches(ctx))
		cancel()
	}
}

func (b *bank) requireProgress(deadline time.Time, workers []*bankWorker) {
	for _, w := range workers {
		select {
		case <-w.exited:
			require.FailNow(b.t, "a worker has stopped", "%s", &w.output)
		default:
		}
	}
	require.True(b.t, time.Now().Before(deadline), "%d entries for %d transfers", b.entries, b.transfers)
}

func (b *bank) read(fetches kgo.Fetches) {
	for r := range fetches.RecordsAll() {
		balance, err := strconv.Atoi(string(r.Value))
		require.NoError(b.t, err)
		b.got[string(r.Key)] = balance
		b.entries++
	}
}

// A bankWorker is a process of the application.
type bankWorker struct {
	cmd    *exec.Cmd
	output bytes.Buffer // safe to read only after the process has exited
	exited chan struct{}
}

func startBankWorker(t *testing.T, brokers *listenerCluster) *bankWorker {
	w := &bankWorker{cmd: streamsCommand(t, "StreamsBank.java", brokers.addrs()), exited: make(chan struct{})}
	w.cmd.Stdout, w.cmd.Stderr = &w.output, &w.output
	_, err := w.cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, w.cmd.Start())
	go func() {
		defer close(w.exited)
		_ = w.cmd.Wait()
	}()
	t.Cleanup(w.kill)
	return w
}

func (w *bankWorker) kill() {
	_ = w.cmd.Process.Kill()
	<-w.exited
}
