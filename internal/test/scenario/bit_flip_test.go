package scenario

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

const firstSegmentName = "00000000000000000000.log"

// A decayingBroker is a single broker whose topic t has the five records that group g has committed. The
// topic trimmed adds the files of a full segment and a deletion.
type decayingBroker struct {
	*testing.T
	cfg    samsa.Config
	disk   *logtest.Disk
	broker *samsa.Broker
	count  func(message string) int
}

func withDecayingBroker(t *testing.T, cfg samsa.Config, test func(*decayingBroker)) {
	synctest.Test(t, func(t *testing.T) {
		logs := newLogRecorder(slog.LevelWarn)
		b := &decayingBroker{T: t, cfg: cfg, disk: logtest.NewDisk(log.OS()), count: logs.countMessages}
		if b.cfg.Logger = slog.New(logs); cfg.Dir == "" {
			b.disk = logtest.NewDisk(log.NewMemFS())
			b.cfg.Dir, b.cfg.FS = "data", b.disk
		}
		b.open()
		defer func() { b.broker.Close() }()
		ctx, client := t.Context(), b.broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Retention: -1}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		sendNumbered(ctx, t, producer, "t", 0, 5)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "trimmed"}))
		sendNumbered(ctx, t, producer, "trimmed", 0, 5)
		_, err = client.Topic("trimmed").Partition(0).DeleteBefore(ctx, 1)
		require.NoError(t, err)
		require.NoError(t, client.Group("g").Reset(ctx, samsa.StartLatest, "t"))
		time.Sleep(2 * time.Minute)
		test(b)
	})
}

func (b *decayingBroker) open() {
	broker, err := samsa.Open(testContext(b.T), b.cfg)
	require.NoError(b, err)
	b.broker = broker
}

func (b *decayingBroker) stop() { require.NoError(b, b.broker.Close()) }

func (b *decayingBroker) crash() {
	b.disk.Fail(syscall.EIO)
	b.broker.Close()
	require.NoError(b, b.disk.PowerFail(nil))
}

// files lists the non-empty files below dir. All paths are relative to the broker's directory.
func (b *decayingBroker) files(dir string) (paths []string) {
	names, _ := b.disk.ReadDir(filepath.Join(b.cfg.Dir, dir))
	for _, name := range names {
		path := filepath.Join(dir, name)
		if paths = append(paths, b.files(path)...); b.size(path) > 0 {
			paths = append(paths, path)
		}
	}
	return paths
}

func (b *decayingBroker) size(path string) int64 {
	f, err := b.disk.Open(filepath.Join(b.cfg.Dir, path))
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	return size
}

// flip inverts the given number of bits in a file. Two are beyond what a checksum can correct.
func (b *decayingBroker) flip(path string, bits uint) {
	at := min(b.size(path)-1, 30)
	for bit := range bits {
		require.NoError(b, b.disk.FlipBit(filepath.Join(b.cfg.Dir, path), at, bit))
	}
}

func (b *decayingBroker) offsetsSegment() string {
	files := b.files("")
	return files[slices.IndexFunc(files, func(path string) bool {
		return strings.HasPrefix(path, topics.Offsets) && filepath.Ext(path) == ".log"
	})]
}

func (b *decayingBroker) problems() []health.Problem {
	return health.Check(b.Context(), health.Config{Client: b.broker.Client()}).Problems
}

func (b *decayingBroker) requireIntact() {
	ctx, client, n := testContext(b.T), b.broker.Client(), 0
	for _, err := range client.Topic("t").Partition(0).Range(ctx, 0, 5) {
		require.NoError(b, err)
		n++
	}
	require.Equal(b, 5, n)
	info, err := client.Group("g").Info(ctx)
	require.NoError(b, err)
	i := slices.IndexFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.Topic == "t" })
	require.EqualValues(b, 5, info.Partitions[i].Committed)
	require.Empty(b, b.problems())
}

// saveUpgradeProgress writes a file that a new broker has only if its first save precedes the cluster's first entry.
func (b *decayingBroker) saveUpgradeProgress() {
	progress := upgrade.Progress{Level: partition.NewestLevel, StartCount: 1}
	path := filepath.Join(b.cfg.Dir, upgrade.FileName)
	require.NoError(b, log.WriteFile(b.disk, path, upgrade.FileMagic, upgrade.FileVersion, progress.Encode()))
}

// forEachBrokerFile runs test with a new broker for each file that exists after prepare.
func forEachBrokerFile(t *testing.T, prepare func(*decayingBroker), test func(b *decayingBroker, path string)) {
	var files []string
	withPreparedBroker := func(t *testing.T, use func(*decayingBroker)) {
		withDecayingBroker(t, samsa.Config{}, func(b *decayingBroker) {
			b.saveUpgradeProgress()
			prepare(b)
			use(b)
		})
	}
	withPreparedBroker(t, func(b *decayingBroker) { files = b.files("") })
	require.Subset(t, files, []string{"broker", "lives", filepath.Join("trimmed-0", "bounds")})
	for _, path := range files {
		if strings.HasPrefix(path, topics.Offsets) && filepath.Base(path) == "partition" {
			continue // these labels are many, and like any other
		}
		t.Run(path, func(t *testing.T) {
			withPreparedBroker(t, func(b *decayingBroker) { test(b, path) })
		})
	}
}

func (b *decayingBroker) runBackup(store backup.Store, d time.Duration) {
	ctx, cancel := context.WithTimeout(b.Context(), d)
	defer cancel()
	require.NoError(b, backup.Run(ctx, b.broker.Client(), store, backup.Config{}))
}

func TestRunningBrokerRepairsAnyFileWithinADay(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachBrokerFile(t, func(*decayingBroker) {}, func(b *decayingBroker, path string) {
		store := storetest.Memory()
		b.runBackup(store, time.Minute)
		b.flip(path, 2)
		time.Sleep(25 * time.Hour)
		b.runBackup(store, time.Minute)
		b.crash()
		b.open()
		b.requireIntact()
	})
}

func TestStartAfterCrashCorrectsBitFlipInAnyFileButRecords(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachBrokerFile(t, (*decayingBroker).crash, func(b *decayingBroker, path string) {
		b.flip(path, 1)
		b.open()
		if filepath.Ext(path) == ".log" && !strings.HasPrefix(path, "__") {
			require.Zero(b, b.count("flipped bit corrected"))
			require.NotEmpty(b, b.problems())
			return
		}
		b.requireIntact()
	})
}

func TestStartAfterCleanStopCorrectsBitFlipsInGroupsAndMetadata(t *testing.T) {
	withDecayingBroker(t, samsa.Config{}, func(b *decayingBroker) {
		b.stop()
		b.flip(b.offsetsSegment(), 1)
		b.flip("__cluster/quorum-log/00000000000000000001.log", 1)
		b.open()
		b.requireIntact()
		require.Equal(b, 2, b.count("flipped bit corrected"))
		require.Zero(b, b.count("copy damaged"))
	})
}

func TestStartCorrectsBitFlipThatAScrubHasReported(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withDecayingBroker(t, samsa.Config{DisableSelfHealing: true}, func(b *decayingBroker) {
		b.flip(b.offsetsSegment(), 1)
		time.Sleep(25 * time.Hour)
		require.NotEmpty(b, b.problems())
		b.crash()
		b.cfg.DisableSelfHealing = false
		b.open()
		b.requireIntact()
	})
}

func TestBackupRepairsDayOldRecordsAfterCrash(t *testing.T) {
	withDecayingBroker(t, samsa.Config{}, func(b *decayingBroker) {
		store := storetest.Memory()
		b.runBackup(store, time.Minute)
		time.Sleep(25 * time.Hour)
		b.flip(filepath.Join("t-0", firstSegmentName), 2)
		b.crash()
		b.open()
		b.runBackup(store, time.Minute)
		b.requireIntact()
	})
}

func TestStopRewritesIdentityFilesOfGuardedDirectory(t *testing.T) {
	withDecayingBroker(t, samsa.Config{Dir: t.TempDir()}, func(b *decayingBroker) {
		for _, name := range []string{"broker", "lives", "copies", "whole"} {
			b.flip(name, 2)
		}
		b.stop()
		require.Equal(b, 4, b.count("metadata file found damaged and rewritten"))
		b.open()
		b.requireIntact()
	})
}

func TestUnrepairedSmallFileIsReportedInHealth(t *testing.T) {
	for cause, disabled := range map[string]bool{"self-healing is disabled": true, "the rewrite failed": false} {
		withDecayingBroker(t, samsa.Config{DisableSelfHealing: disabled}, func(b *decayingBroker) {
			b.flip("broker", 1)
			endFault := b.disk.Inject(logtest.Fault{Op: logtest.Create, Name: "broker.tmp", Every: 1, Err: syscall.EMFILE})
			time.Sleep(24*time.Hour + 5*time.Minute)
			require.Len(b, b.problems(), 1)
			require.Contains(b, b.problems()[0].Message, cause)
			endFault()
			time.Sleep(2 * time.Minute)
			require.Equal(b, disabled, len(b.problems()) > 0)
			require.Equal(b, 1, b.count("metadata file damaged"))
			if b.stop(); disabled {
				_, err := samsa.Open(b.Context(), b.cfg)
				require.ErrorIs(b, err, samsa.ErrCorrupt)
			}
		})
	}
}

func TestGroupThatCannotLoadNamesCauseAndRemedy(t *testing.T) {
	for bits, cfg := range map[uint]samsa.Config{1: {DisableSelfHealing: true}, 2: {}} {
		withDecayingBroker(t, cfg, func(b *decayingBroker) {
			b.stop()
			segment := b.offsetsSegment()
			b.flip(segment, bits)
			b.open()
			ctx, client, group := testContext(b.T), b.broker.Client(), samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}}
			errs := map[string]error{"Poll": pollUntilError(ctx, b.T, client, group), "Reset": client.Group("g").Reset(ctx, samsa.StartLatest, "t")}
			_, errs["Info"] = client.Group("g").Info(ctx)
			_, errs["Groups"] = client.Groups(ctx)
			errs["Run"] = handle.Run(ctx, client, handle.Config{Group: "g", Topics: group.Topics}, func(context.Context, samsa.Record) error { return nil })
			for call, err := range errs {
				require.ErrorIs(b, err, samsa.ErrCorrupt, call)
				require.ErrorContains(b, err, topics.Offsets, call)
				require.ErrorContains(b, err, "samsa repair", call)
			}
			worst := b.problems()[0]
			require.Equal(b, health.Critical, worst.Severity)
			require.Contains(b, worst.Remedy, "samsa repair")

			b.stop()
			_, err := log.Repair(b.disk, filepath.Join(b.cfg.Dir, filepath.Dir(segment)), log.Config{})
			require.NoError(b, err)
			b.open()
			require.NoError(b, b.broker.Client().Group("g").Reset(ctx, samsa.StartLatest, "t"))
			b.requireIntact()
		})
	}
}
