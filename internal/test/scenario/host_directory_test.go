//go:build unix

package scenario

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// A hostedBroker is a single broker on the operating system's file system.
type hostedBroker struct {
	*samsa.Broker
	t        *testing.T
	producer *samsa.Producer
}

// openHostedBroker opens a broker, and sends one record to the topic "orders".
func openHostedBroker(t *testing.T, cfg samsa.Config) hostedBroker {
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { broker.Close() })
	b := hostedBroker{Broker: broker, t: t}
	b.producer, err = broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	require.NoError(t, b.createAndSend("orders"))
	synctest.Sleep(2 * time.Second)
	return b
}

func (b hostedBroker) send(topic string) error {
	_, err := b.producer.Send(b.t.Context(), samsa.Record{Topic: topic, Value: []byte("tea")})
	return err
}

func (b hostedBroker) createAndSend(topic string) error {
	if err := b.Client().EnsureTopic(b.t.Context(), samsa.TopicConfig{Name: topic}); err != nil {
		return err
	}
	return b.send(topic)
}

func (b hostedBroker) requireRecords(topic string, n samsa.Offset) {
	_, end, err := b.Client().Topic(topic).Partition(0).Bounds(b.t.Context())
	require.NoError(b.t, err)
	require.Equal(b.t, n, end.Offset)
}

const lostDirectoryText = "while the broker was using it"

// lockFreeFS is a custom file system that does not forward Lock.
type lockFreeFS struct{ log.FS }

func contentsOfTree(root string) map[string]string {
	all := make(map[string]string)
	filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
		data, _ := os.ReadFile(path)
		all[path] = string(data)
		return nil
	})
	return all
}

func TestBrokerKeepsItsDirectoryAfterChdir(t *testing.T) {
	for name, fsys := range map[string]log.FS{"default": nil, "OS": log.OS(), "wrapper": lockFreeFS{log.OS()}} {
		t.Run(name, func(t *testing.T) {
			home, elsewhere := t.TempDir(), t.TempDir()
			t.Chdir(home)
			synctest.Test(t, func(t *testing.T) {
				b := openHostedBroker(t, samsa.Config{Dir: "data", FS: fsys})
				t.Chdir(elsewhere)
				sendErr, closeErr := b.createAndSend("invoices"), b.Close()
				require.NoDirExists(t, "data")
				if name == "wrapper" {
					require.Error(t, sendErr)
					require.ErrorContains(t, closeErr, lostDirectoryText)
					return
				}
				require.NoError(t, errors.Join(sendErr, closeErr))
				openHostedBroker(t, samsa.Config{Dir: filepath.Join(home, "data")}).requireRecords("invoices", 1)
			})
		})
	}
}

func TestBrokerStopsWhenItsDirectoryIsLost(t *testing.T) {
	for loss, lose := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"replaced": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		for next, act := range map[string]func(hostedBroker){
			"send":         func(b hostedBroker) { require.Error(b.t, b.send("orders")) },
			"create topic": func(b hostedBroker) { require.Error(b.t, b.createAndSend("invoices")) },
			"idle": func(b hostedBroker) {
				time.Sleep(6 * time.Second)
				require.ErrorContains(b.t, b.Err(), lostDirectoryText)
			},
			"close": func(hostedBroker) {},
		} {
			t.Run(loss+"/"+next, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					dir := filepath.Join(t.TempDir(), "data")
					b := openHostedBroker(t, samsa.Config{Dir: dir})
					require.NoError(t, lose(dir))
					before := contentsOfTree(dir)
					act(b)
					require.ErrorContains(t, b.Close(), lostDirectoryText)
					require.Equal(t, before, contentsOfTree(dir))
				})
			})
		}
	}
}

func TestBrokerStopsWhenAPartitionDirectoryIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		b := openHostedBroker(t, samsa.Config{Dir: dir})
		require.NoError(t, b.createAndSend("invoices"))
		require.NoError(t, b.Client().DeleteTopic(t.Context(), "invoices"))
		synctest.Sleep(31 * time.Second)
		require.NoError(t, b.Err())
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "orders-0")))
		time.Sleep(31 * time.Second)
		require.Error(t, b.send("orders"))
		require.ErrorContains(t, b.Close(), "orders-0 was removed")
	})
}

// Such a broker runs an earlier release or on another NFS client, and the lock file was deleted.
func TestBrokerYieldsToOneThatTheLockDidNotExclude(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first := openHostedBroker(t, samsa.Config{Dir: dir})
		second := openHostedBroker(t, samsa.Config{Dir: dir, FS: lockFreeFS{log.OS()}})
		require.Error(t, first.send("orders"))
		require.ErrorContains(t, first.Close(), "opened by another broker")
		require.NoError(t, errors.Join(second.send("orders"), second.Close()))
		openHostedBroker(t, samsa.Config{Dir: dir}).requireRecords("orders", 4)
	})
}
