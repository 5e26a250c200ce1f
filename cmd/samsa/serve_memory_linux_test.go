//go:build !race

package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	serveMemoryCap = 256 << 20
	floodSessionMs = 30 * 60_000 // no member expires during the test
)

var runFloods = flag.Bool("floods", false, "run the long test of the resident set")

var floodsByPort = map[string]func(*cappedServer){"native": floodNativePort, "kafka": floodKafkaPort}

// The live heap, unlike the resident set, does not depend on when the garbage collector gets to run. Here it
// includes the client's.
func TestServeHeapStaysWithinShareOfMemoryAtAllLimits(t *testing.T) {
	sample.SkipInPlainRun(t)
	const memory = 64 << 20
	for port, floodAll := range floodsByPort {
		t.Run(port, func(t *testing.T) {
			args := slices.Concat(onFreePorts, limitFlags(memory), []string{"-json", "-dir", t.TempDir()})
			b := startServeFunc(t, func(_ context.Context, con cli.Console) int { return run(t.Context(), args, con) }) // without a timeout
			s := &cappedServer{servedBroker: b, client: b.awaitReady().dial()}
			require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 10}))
			before := liveHeapBytes()
			floodAll(s)
			growth := liveHeapBytes() - before
			t.Logf("the live heap has grown by %d MiB", growth>>20)
			require.Less(t, growth, memory*6/10)
		})
	}
}

func liveHeapBytes() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// limitFlags returns the flags for the default limits of a process with the given bytes of memory.
func limitFlags(memory int64) (flags []string) {
	for k, n := range limits.Resolve(limits.Amounts{}, memory) {
		if kind := limits.Kind(k); kind != limits.Transactions {
			flags = append(flags, fmt.Sprint("-max-", strings.ReplaceAll(kind.String(), "_", "-"), "=", n))
		}
	}
	return flags
}

// One server gets all floods, so that all limits are reached at once. A test cannot create a cgroup, so the
// server gets the settings that it would derive from one, and the test checks the peak of its resident set.
// That needs an otherwise idle machine.
func TestServeSurvivesFloodsUnderMemoryCap(t *testing.T) {
	if !*runFloods {
		t.Skip("pass -floods")
	}
	for port, floodAll := range floodsByPort {
		t.Run(port, func(t *testing.T) {
			dir := t.TempDir()
			s := startCappedServer(t, dir)
			require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 10}))
			floodAll(s)
			s.writeToAllTopics()
			before := s.usage()
			s.checkPeakAndKill()

			s = startCappedServer(t, dir)
			s.writeToAllTopics()
			require.Equal(t, before, s.usage())
			s.checkPeakAndKill()
		})
	}
}

type cappedServer struct {
	*servedBroker
	process *exec.Cmd // nil if the server runs in this process
	client  *samsa.Client
}

func startCappedServer(t *testing.T, dir string) *cappedServer {
	clearServeVariables(t)
	args := slices.Concat(onFreePorts, limitFlags(serveMemoryCap), []string{"-json", "-dir", dir})
	s := &cappedServer{servedBroker: new(servedBroker), process: exec.CommandContext(t.Context(), os.Args[0], args...)}
	s.process.Env = append(os.Environ(), "SAMSA_TEST=run", "GOGC=100", fmt.Sprint("GOMEMLIMIT=", serveMemoryCap/100*goMemoryPercent))
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.process.Stderr = s.servedBroker
	out, err := s.process.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, s.process.Start())
	t.Cleanup(func() { s.process.Wait() })
	s.t, s.output = t, json.NewDecoder(out)
	require.NoError(t, s.output.Decode(&s.serverAddresses))
	s.client = s.awaitReady().dial()
	return s
}

func (s *cappedServer) peakBytes() (n int) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.process.Process.Pid))
	require.NoError(s.t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &n)
	require.NoError(s.t, err)
	return n << 10
}

func (s *cappedServer) checkPeakAndKill() {
	s.t.Logf("peak: %d MiB", s.peakBytes()>>20)
	assert.Less(s.t, s.peakBytes(), serveMemoryCap)
	s.client.Close()
	require.NoError(s.t, s.process.Process.Kill())
	s.process.Wait()
}

func (s *cappedServer) usage() []samsa.LimitStatus {
	_, err := unexported.Router(s.client).Groups().Names(s.t.Context()) // waits until all coordinators have loaded
	require.NoError(s.t, err)
	status, err := s.client.BrokerStatus(s.t.Context(), 1)
	require.NoError(s.t, err)
	return status.Limits
}

func (s *cappedServer) writeToAllTopics() {
	p, err := s.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s.t, err)
	defer p.Close()
	var senders sync.WaitGroup
	for _, topic := range unexported.Router(s.client).View.Topics() {
		if name := topic.Config.Name; !strings.HasPrefix(name, "__") {
			senders.Go(func() {
				for i := range 3 * len(topic.Partitions) {
					_, err := p.Send(s.t.Context(), samsa.Record{Topic: name, Key: fmt.Append(nil, i)})
					assert.NoError(s.t, err)
				}
			})
		}
	}
	senders.Wait()
}

// flood creates objects concurrently until each sender is refused with the code want.
func flood[Code ~int16](s *cappedServer, kind string, want Code, create func(name string) Code) {
	const senderCount, giveUp = 64, 20_000
	var count atomic.Int64
	var senders sync.WaitGroup
	for range senderCount {
		senders.Go(func() {
			var code Code
			for code == 0 && count.Load() < giveUp {
				code = create(fmt.Sprint(kind, "-", count.Add(1)))
			}
			assert.Equal(s.t, want, code, kind)
		})
	}
	senders.Wait()
	s.t.Logf("%s: %d accepted", kind, count.Load()-senderCount)
}

func floodNativePort(s *cappedServer) {
	ctx, router := s.t.Context(), unexported.Router(s.client)
	orders, _ := router.View.Topic("orders")
	codeOf := func(err error) (code partition.Code) {
		if err != nil && !assert.ErrorAs(s.t, err, &code) {
			return partition.Internal
		}
		return code
	}
	commit := func(name string, partitions, metadataBytes int) partition.Code {
		var all []offsets.PartitionCommit
		for p := range partition.PartitionID(partitions) {
			all = append(all, offsets.PartitionCommit{ID: partition.ID{Topic: orders.ID, Partition: p}, Metadata: strings.Repeat("m", metadataBytes)})
		}
		return codeOf(router.Groups().CommitFor(ctx, name, all))
	}
	flood(s, "topic", partition.TooManyPartitions, func(name string) partition.Code {
		return codeOf(s.client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 200}))
	})
	require.Equal(s.t, partition.CommitTooLarge, commit("large", 2500, offsets.MaxMetadata))
	flood(s, "group", partition.TooManyGroups, func(name string) partition.Code { return commit(name, 1, 0) })
	flood(s, "group", partition.TooManyOffsets, func(name string) partition.Code { return commit(name, 10, 1000) })
	flood(s, "group", partition.TooManyMembers, func(name string) partition.Code {
		return router.RelayToCoordinator(ctx, 0, func(ctx context.Context) (partition.Code, error) {
			resp, err := router.Heartbeat(ctx, group.HeartbeatRequest{Group: name, Member: "m", Sequence: 1, Topics: []string{"orders"}, SessionMs: floodSessionMs})
			return resp.Code, err
		})
	})
	flood(s, "id", partition.TooManyTransactions, func(name string) partition.Code {
		return router.RelayToCoordinator(ctx, 0, func(ctx context.Context) (partition.Code, error) {
			resp, err := router.Transactions().InitTransactions(ctx, txn.InitRequest{Name: name, Owner: partition.UUID{1}, TimeoutMs: 1000})
			return resp.Code, err
		})
	})
}

func floodKafkaPort(s *cappedServer) {
	commit := func(name string, partitions int32, metadataBytes int) int16 {
		topic := kmsg.OffsetCommitRequestTopic{Topic: "orders"}
		for p := range partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Metadata: new(strings.Repeat("m", metadataBytes))})
		}
		req := &kmsg.OffsetCommitRequest{Version: 7, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
		return callUntilFinal(s, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	}
	flood(s, "topic", errcode.PolicyViolation, func(name string) int16 {
		req := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 300_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 200, ReplicationFactor: 1}}}
		return callUntilFinal(s, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
	})
	flood(s, "group", errcode.GroupMaxSizeReached, func(name string) int16 { return commit(name, 1, 0) })
	flood(s, "group", errcode.InvalidCommitOffsetSize, func(name string) int16 { return commit(name, 10, 1000) })
	flood(s, "group", errcode.GroupMaxSizeReached, func(name string) int16 {
		req := &kmsg.JoinGroupRequest{
			Version: 3, Group: name, SessionTimeoutMillis: floodSessionMs, RebalanceTimeoutMillis: floodSessionMs, ProtocolType: "flood",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any", Metadata: make([]byte, 64<<10)}},
		}
		return callUntilFinal(s, req, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	})
	flood(s, "id", errcode.PolicyViolation, func(name string) int16 {
		req := &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: &name, TransactionTimeoutMillis: 1000}
		return callUntilFinal(s, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	})
}

// callUntilFinal repeats a request without tagged fields until its coordinator is available, and returns the code.
func callUntilFinal[Resp kmsg.Response](s *cappedServer, req kmsg.Request, codeOf func(Resp) int16) int16 {
	conn, err := net.Dial("tcp", s.Kafka)
	require.NoError(s.t, err)
	defer conn.Close()
	conn.(*net.TCPConn).SetLinger(0) // thousands of connections must not use up the ports
	for {
		_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
		require.NoError(s.t, err)
		var size int32
		require.NoError(s.t, binary.Read(conn, binary.BigEndian, &size))
		body, resp := make([]byte, size), req.ResponseKind()
		_, err = io.ReadFull(conn, body)
		require.NoError(s.t, err)
		require.NoError(s.t, resp.ReadFrom(body[4:]))
		if code := codeOf(resp.(Resp)); code < errcode.CoordinatorLoadInProgress || code > errcode.NotCoordinator {
			return code
		}
	}
}
