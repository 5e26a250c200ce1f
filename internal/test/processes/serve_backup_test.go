package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// Three brokers share an archive. They lose one directory under load, and then all of them twice. They start
// again at once, and one by one.
func TestServedClusterRecoversFromItsSharedArchive(t *testing.T) {
	o := newOperator(t)
	o.run("export SAMSA_VOTERS=1=127.0.0.1:7071,2=127.0.0.1:7072,3=127.0.0.1:7073", "export SAMSA_BACKUP=backups", "export SAMSA_BACKUP_INTERVAL=200ms")
	countInLog := func(id int, text string) int {
		log, _ := os.ReadFile(filepath.Join(o.dir, fmt.Sprintf("broker%d.log", id)))
		return strings.Count(string(log), text)
	}
	starts := make(map[int]int)
	start := func(ids ...int) {
		for _, id := range ids {
			starts[id]++
			o.run(fmt.Sprintf("samsa serve -id %d -dir data%[1]d &", id))
		}
	}
	awaitLine := func(line string, ids ...int) {
		for _, id := range ids {
			o.await(fmt.Sprintf("%q of broker %d", line, id), func() bool { return countInLog(id, line) >= starts[id] })
		}
	}
	const opened, ready = "\n  backup ", "\nready\n"

	start(1, 2, 3)
	awaitLine(ready, 1, 2, 3)
	w, finish := o.startWorkload(samsa.TopicConfig{Partitions: 6})
	idleOffsets := o.commitIdleGroup("idle")
	o.signal(syscall.SIGKILL, 2)
	o.run("rm -r data2")
	start(2)
	awaitLine(ready, 2)
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
	w.awaitProgress()
	finish()

	for _, groups := range [][][]int{{{1, 2, 3}}, {{3}, {2}, {1}}} {
		for _, ids := range groups {
			o.signal(syscall.SIGTERM, ids...)
		}
		o.run("rm -r data1 data2 data3")
		for _, ids := range groups {
			start(ids...)
			awaitLine(opened, ids...)
		}
		awaitLine(ready, 1, 2, 3)
		o.client = o.dial(1)
		o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
		require.Equal(t, w.ackedCounts(), o.storedCounts(o.client))
		require.Equal(t, idleOffsets, o.committedOffsets(o.client, "idle"))
	}
	o.run("samsa backup verify backups -deep")
}
