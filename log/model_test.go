package log_test

import (
	"fmt"
	"math"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A modelBatch is the model's record of one batch. Every batch has a unique value.
type modelBatch struct {
	firstOffset, nextOffset log.Offset
	epoch                   log.Epoch
	timestamp               int64 // timestamp of all records in the batch
	value                   string
	transactionPart
}

// A logModel pairs a log on a fault-injecting disk with a model of its expected contents. A script
// is a random sequence of actions. It depends only on rng, not on the FS or the configuration.
type logModel struct {
	t        require.TestingT
	disk     *logtest.Disk
	fsys     log.FS     // if non-nil, the log uses this instead of disk
	rng      *rand.Rand // chooses the actions and their arguments
	checkRNG *rand.Rand // chooses how to verify, without affecting the script
	cfg      log.Config
	log      *log.Log

	startOffset          log.Offset
	batches              []modelBatch
	flushedEnd           log.Offset // the log has reported everything below this offset as flushed
	epoch                log.Epoch
	batchCount           int
	flushEachAppend      bool     // flush after every append
	shareFileLimit       bool     // share a limit of one open file with logCompetingForFiles
	logCompetingForFiles *log.Log // see addLogCompetingForFiles

	transactional bool                 // most batches belong to transactions
	openAtStart   [modelProducers]bool // the producer's last deleted batch is transactional data

	checkpointInsteadOfFlush bool                  // replace the flush action with Checkpoint
	allWrittenBatches        map[string]modelBatch // every batch ever written, by value; nil if not tracked
	// These fields describe the effects that the call in progress may have had if it fails or
	// crashes.
	pendingBatches        []modelBatch // batches that may have been appended
	pendingTruncateOffset log.Offset   // the log may have been truncated here; -1 if not truncating
	pendingResetOffsets   []log.Offset // the log may have been reset to this offset
	pendingStartOffset    log.Offset   // the start may have moved here; -1 if not deleting
}

const (
	modelDir = "data/orders-0"
)

func newLogModel(t require.TestingT, seed int64) *logModel {
	m := &logModel{t: t, disk: logtest.NewDisk(log.NewMemFS()), pendingTruncateOffset: -1, pendingStartOffset: -1}
	m.seedRNGs(rand.NewSource(seed), seed)
	m.transactional = seed%3 != 0
	m.cfg = log.Config{SegmentBytes: 1200, IndexInterval: 200, MaxBatchBytes: 4000, Memory: log.NewMemory(2000), Now: tickingClock(300 * time.Millisecond)}
	return m
}

// tickingClock returns a clock that advances by step on every call, so that work that is done once
// a second happens during a test.
func tickingClock(step time.Duration) func() time.Time {
	clock := time.Unix(0, 0)
	return func() time.Time {
		clock = clock.Add(step)
		return clock
	}
}

func (m *logModel) seedRNGs(script rand.Source, checkSeed int64) {
	m.rng, m.checkRNG = rand.New(script), rand.New(rand.NewSource(checkSeed))
}

// A modelAction is one step of a script. run records the call's possible partial effects in the
// model, makes the call, and updates the model if it succeeds.
type modelAction struct {
	name   string
	weight int // relative frequency in a script
	run    func(m *logModel) error
}

func modelActions() []modelAction {
	return []modelAction{
		{"append", 45, (*logModel).appendAndFlush},
		{"replicate", 10, (*logModel).replicate},
		{"flush", 20, (*logModel).flush},
		{"truncate", 8, (*logModel).truncate},
		{"begin an epoch", 5, (*logModel).beginEpoch},
		{"checkpoint", 2, func(m *logModel) error { return m.log.Checkpoint() }},
		{"reset", 3, (*logModel).resetToRandomOffset},
		{"reopen", 4, (*logModel).reopen},
		{"read", 3, (*logModel).readRandom},
		{"delete before", 4, (*logModel).deleteBefore},
		{"roll", 2, func(m *logModel) error { return m.log.Roll() }},
		{"find a time", 2, (*logModel).lookUpTimestamp},
	}
}

// runRandomAction runs a random action. An error means that the disk failed during it.
func (m *logModel) runRandomAction() error {
	all := modelActions()
	sum := 0
	for _, a := range all {
		sum += a.weight
	}
	n := m.rng.Intn(sum)
	for _, a := range all {
		if n -= a.weight; n >= 0 {
			continue
		}
		if m.checkpointInsteadOfFlush && a.name == "flush" {
			a.run = func(m *logModel) error { return m.log.Checkpoint() }
		}
		return m.runAction(a)
	}
	return nil
}

func (m *logModel) runAction(a modelAction) error {
	m.clearPendingEffects()
	if m.shareFileLimit {
		m.maybeForceFileEviction()
	}
	err := a.run(m)
	if err == nil {
		m.clearPendingEffects()
	}
	return err
}

// clearPendingEffects records that no call is in progress.
func (m *logModel) clearPendingEffects() {
	m.pendingBatches, m.pendingTruncateOffset, m.pendingResetOffsets, m.pendingStartOffset = nil, -1, nil, -1
}

func (m *logModel) open() (log.Recovery, error) {
	fsys := m.fsys
	if fsys == nil {
		fsys = m.disk
	}
	if m.shareFileLimit {
		m.addLogCompetingForFiles()
	}
	l, rec, err := log.Open(fsys, modelDir, m.cfg)
	m.log = l
	if err != nil {
		require.Empty(m.t, m.disk.Handles(), "Open failed, and left files open: %v", err)
	}
	return rec, err
}

func (m *logModel) endOffset() log.Offset {
	if n := len(m.batches); n > 0 {
		return m.batches[n-1].nextOffset
	}
	return m.startOffset
}

// newBatch returns a batch with a unique value, and the model's record of it.
func (m *logModel) newBatch(first log.Offset) (log.Batch, modelBatch) {
	var b log.Builder
	m.batchCount++
	value := fmt.Sprintf("%d-%0*d", m.batchCount, m.rng.Intn(3)*m.rng.Intn(200), 7)
	at := int64(1000 + 5*m.batchCount + m.rng.Intn(40)) // timestamps are not monotonic
	for range 1 + m.rng.Intn(4) {
		b.Append(at, nil, []byte(value), nil)
	}
	built := m.withTransaction(&b, at)
	for r := range built.Records() {
		value = string(r.Value)
	}
	return built, modelBatch{first, first + log.Offset(built.Count()), m.epoch, at, value, transactionPartOf(built)}
}

// addPendingBatch records that the call in progress writes a batch.
func (m *logModel) addPendingBatch(e modelBatch) {
	m.pendingBatches = append(m.pendingBatches, e)
	if m.allWrittenBatches != nil {
		m.allWrittenBatches[e.value] = e
	}
}

func (m *logModel) append() error {
	if m.rng.Intn(4) == 0 {
		m.epoch++
	}
	b, e := m.newBatch(m.endOffset())
	m.addPendingBatch(e)
	first, err := m.log.Append(m.epoch, b)
	if err == nil {
		require.Equal(m.t, e.firstOffset, first)
		m.batches = append(m.batches, e)
	}
	return err
}

func (m *logModel) appendAndFlush() error {
	err := m.append()
	if err == nil && m.flushEachAppend {
		m.clearPendingEffects()
		err = m.flush()
	}
	return err
}

func (m *logModel) replicate() error {
	var data []byte
	end := m.endOffset()
	for range 1 + m.rng.Intn(6) {
		if m.rng.Intn(4) == 0 {
			m.epoch++
		}
		b, e := m.newBatch(end)
		b.Place(end, m.epoch)
		m.addPendingBatch(e)
		end = b.Next()
		data = append(data, b...)
	}
	got, err := m.log.Replicate(data)
	if err == nil {
		require.Equal(m.t, end, got)
		m.batches = append(m.batches, m.pendingBatches...)
	}
	return err
}

func (m *logModel) truncate() error {
	to := m.flushedEnd - 8 + log.Offset(m.rng.Intn(int(m.endOffset()-m.flushedEnd)+10))
	to = max(to, m.startOffset)
	n := len(m.batches)
	for n > 0 && m.batches[n-1].nextOffset > to {
		n--
	}
	newEnd := m.startOffset
	if n > 0 {
		newEnd = m.batches[n-1].nextOffset
	}
	m.pendingTruncateOffset = newEnd
	err := m.log.Truncate(to)
	if err == nil {
		m.batches, m.flushedEnd = m.batches[:n:n], min(m.flushedEnd, newEnd)
	}
	return err
}

func (m *logModel) beginEpoch() error {
	m.epoch++
	return m.log.BeginEpoch(m.epoch)
}

func (m *logModel) resetToRandomOffset() error {
	to := log.Offset(m.rng.Intn(int(m.endOffset()) + 100))
	m.pendingResetOffsets = []log.Offset{to}
	err := m.log.Reset(to)
	if err == nil {
		m.startOffset, m.batches, m.flushedEnd = to, nil, to
	}
	return err
}

// deleteBefore advances the start of the log to a random offset, which may be inside a batch.
func (m *logModel) deleteBefore() error {
	to := m.startOffset + log.Offset(m.rng.Intn(int(m.endOffset()-m.startOffset)/2+1))
	n := m.batchIndex(to)
	m.pendingStartOffset = m.endOffset()
	if n < len(m.batches) {
		m.pendingStartOffset = m.batches[n].firstOffset
	}
	err := m.log.DeleteBefore(to)
	if err == nil {
		require.Equal(m.t, m.pendingStartOffset, m.log.Start())
		m.advanceStart(m.pendingStartOffset)
	}
	return err
}

// batchIndex returns the index of the batch that contains off, or len(m.batches) if off is beyond
// the last one.
func (m *logModel) batchIndex(off log.Offset) int {
	return slices.IndexFunc(append(m.batches[:len(m.batches):len(m.batches)], modelBatch{nextOffset: off + 1}), func(e modelBatch) bool { return e.nextOffset > off })
}

func (m *logModel) advanceStart(start log.Offset) {
	for _, e := range m.batches[:m.batchIndex(start)] {
		if e.role != rolePlain {
			m.openAtStart[e.producer] = e.role == roleData
		}
	}
	m.batches = m.batches[m.batchIndex(start):]
	m.startOffset, m.flushedEnd = start, max(m.flushedEnd, start)
}

// lookUpTimestamp compares OffsetAt for a random timestamp with a linear search of the model.
func (m *logModel) lookUpTimestamp() error {
	t := int64(990 + m.rng.Intn(5*m.batchCount+60))
	got, ok, err := m.log.OffsetAt(t, m.endOffset())
	if err != nil {
		return err
	}
	n := slices.IndexFunc(m.batches, func(e modelBatch) bool { return e.timestamp >= t && e.role <= roleData })
	require.Equal(m.t, n >= 0, ok)
	if ok {
		require.Equal(m.t, m.batches[n].firstOffset, got)
	}
	return nil
}

func (m *logModel) flush() error {
	end, err := m.log.Flush()
	if err == nil {
		require.Equal(m.t, m.endOffset(), end)
		m.flushedEnd = end
	}
	return err
}

func (m *logModel) reopen() error {
	err := m.log.Close()
	if err == nil {
		m.flushedEnd = m.endOffset()
		var rec log.Recovery
		if m.flushEachAppend {
			m.checkNoPreallocatedZeros()
		}
		if rec, err = m.open(); err == nil {
			require.False(m.t, rec.Lost)
		}
	}
	return err
}

// readRandom reads once from a random offset and compares the result with the model.
func (m *logModel) readRandom() error {
	n := m.rng.Intn(len(m.batches) + 1)
	limit := m.rng.Intn(1500)
	if n == len(m.batches) {
		data, err := m.log.Read(m.endOffset(), m.endOffset()+1, limit)
		require.Empty(m.t, data)
		return err
	}
	e := m.batches[n]
	from := e.firstOffset + log.Offset(m.rng.Intn(int(e.nextOffset-e.firstOffset)))
	data, err := m.log.Read(from, m.endOffset(), limit)
	if err != nil {
		return err
	}
	got := m.decodeBatches(data)
	require.NotEmpty(m.t, got)
	require.Equal(m.t, m.batches[n:n+len(got)], got)
	return nil
}

// decodeBatches validates the batches in data and converts them to modelBatches.
func (m *logModel) decodeBatches(data []byte) (got []modelBatch) {
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		require.NoError(m.t, err)
		require.NoError(m.t, b.Check())
		var value string
		for r, err := range b.Records() {
			require.NoError(m.t, err)
			value = string(r.Value)
		}
		got = append(got, modelBatch{b.First(), b.Next(), b.Epoch(), b.MaxTimestamp(), value, transactionPartOf(b)})
		data = rest
	}
	return got
}

// readFrom reads to the end of the log, using random size limits.
func (m *logModel) readFrom(from log.Offset) []modelBatch {
	var got []modelBatch
	for from < m.log.End() {
		data, err := m.log.Read(from, m.log.End(), 1+m.checkRNG.Intn(1000))
		require.NoError(m.t, err)
		require.NotEmpty(m.t, data, "nothing at %d of %d", from, m.log.End())
		got = append(got, m.decodeBatches(data)...)
		from = got[len(got)-1].nextOffset
	}
	return got
}

// A lastCallOutcome tells logModel.checkLogMatches how the last call ended.
type lastCallOutcome int

const (
	lastCallSucceeded lastCallOutcome = iota // all calls returned nil
	lastCallFailed                           // the last call returned an error
	lastCallCrashed                          // the log was reopened after a crash
)

// checkLogMatches compares the log with the model. After an error or a crash it accepts any
// permitted partial effect, and updates the model to match.
func (m *logModel) checkLogMatches(s lastCallOutcome) {
	t, l := m.t, m.log
	for _, at := range m.pendingResetOffsets {
		if s != lastCallSucceeded && l.Start() == at && l.End() == at {
			m.startOffset, m.batches, m.flushedEnd = at, nil, at
			return
		}
	}
	if s != lastCallSucceeded && m.pendingStartOffset >= 0 && l.Start() == m.pendingStartOffset {
		m.advanceStart(m.pendingStartOffset)
	}
	require.Equal(t, m.startOffset, l.Start())
	got := m.readFrom(m.startOffset)
	want := m.batches
	if s != lastCallSucceeded {
		want = append(want[:len(want):len(want)], m.pendingBatches...)
		minEnd := m.flushedEnd
		if s == lastCallFailed {
			minEnd = m.endOffset()
		}
		if m.pendingTruncateOffset >= 0 {
			minEnd = min(minEnd, m.pendingTruncateOffset)
		}
		require.GreaterOrEqual(t, l.End(), minEnd, "flushed data was lost")
		require.LessOrEqual(t, len(got), len(want), "the log has batches that were never written")
		want = want[:len(got)]
	}
	if s == lastCallSucceeded {
		require.GreaterOrEqual(t, l.Flushed(), m.flushedEnd)
		require.LessOrEqual(t, l.Flushed(), l.End())
	}
	if s == lastCallCrashed {
		require.Equal(t, l.End(), l.Flushed())
	}
	require.Equal(t, append([]modelBatch{}, want...), append([]modelBatch{}, got...))
	m.checkEpochs(got)
	if m.transactional && s != lastCallFailed {
		m.checkTransactions(got)
	}
	if s != lastCallSucceeded {
		m.batches, m.flushedEnd = got, min(l.Flushed(), l.End())
	}
}

func (m *logModel) checkEpochs(got []modelBatch) {
	for _, e := range got {
		epoch, ok := m.log.EpochAt(e.firstOffset)
		require.True(m.t, ok)
		require.Equal(m.t, e.epoch, epoch)
	}
	if n := len(got); n > 0 {
		last, end, ok := m.log.EndOf(got[n-1].epoch)
		require.True(m.t, ok)
		require.Equal(m.t, got[n-1].epoch, last)
		require.Equal(m.t, m.log.End(), end)
	}
}

// cloneForDisk returns a copy of the model for a clone of its disk. The copy's log is not open.
func (m *logModel) cloneForDisk(copied *logtest.Disk, t require.TestingT, seed int64) *logModel {
	c := *m
	c.t, c.disk, c.log, c.cfg.Now = t, copied, nil, tickingClock(300*time.Millisecond)
	c.seedRNGs(rand.NewSource(seed), seed)
	return &c
}

// A prefixingT prefixes failure messages with a label that identifies the test case.
type prefixingT struct {
	require.TestingT
	messagePrefix string
}

func (p prefixingT) Errorf(format string, args ...any) {
	p.TestingT.Errorf("%s: "+format, append([]any{p.messagePrefix}, args...)...)
}

// A rapidSource is a rand.Source that draws from rapid, so that rapid can shrink a failing script.
type rapidSource struct{ t *rapid.T }

func (d rapidSource) Int63() int64 { // Rand.Intn uses only the upper bits
	return int64(rapid.Int32Range(0, math.MaxInt32).Draw(d.t, "choice")) << 32
}

func (rapidSource) Seed(int64) {}

// TestLogMatchesSliceOfBatchesUnderRandomOperationsAndCrashes runs actions and crashes in random
// order, and compares the log with the model after each. To cover a new method of Log, add it to
// actions.
func TestLogMatchesSliceOfBatchesUnderRandomOperationsAndCrashes(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	rapid.Check(t, func(t *rapid.T) {
		m := newLogModel(t, 0)
		m.seedRNGs(rapidSource{t}, rapid.Int64().Draw(t, "verification seed"))
		m.transactional = rapid.Bool().Draw(t, "transactional")
		m.cfg.SegmentBytes = int64(rapid.IntRange(1, 3000).Draw(t, "segment"))
		m.cfg.IndexInterval = rapid.IntRange(1, 600).Draw(t, "interval")
		m.cfg.Memory = log.NewMemory(rapid.IntRange(1, 3000).Draw(t, "tail"))
		_, err := m.open()
		require.NoError(t, err)
		steps := map[string]func(*rapid.T){"": func(t *rapid.T) {
			m.t = t
			m.checkLogMatches(lastCallSucceeded)
			m.checkOutOfRange()
		}}
		for _, a := range modelActions() {
			steps[a.name] = func(t *rapid.T) {
				m.t = t
				require.NoError(t, m.runAction(a))
			}
		}
		for _, c := range crashKinds {
			steps[c.name] = func(t *rapid.T) {
				m.t = t
				m.crashAndReopen(c)
			}
		}
		t.Repeat(steps)
		require.NoError(t, m.log.Close())
		require.Empty(t, m.disk.Handles())
	})
}

// crashAndReopen simulates a crash between two calls, and reopens the log.
func (m *logModel) crashAndReopen(c crashKind) {
	m.disk.Fail(errProcessDied)
	_ = m.log.Close()
	require.NoError(m.t, c.applyDataLoss(m.disk, m.rng))
	rec, err := m.open()
	require.NoError(m.t, err)
	if rec.Lost {
		require.NoError(m.t, m.log.Reported())
	}
	m.checkLogMatches(lastCallCrashed)
	m.epoch = max(m.epoch, m.log.LastEpoch(), 0)
}

// checkOutOfRange checks that offsets outside the log are rejected.
func (m *logModel) checkOutOfRange() {
	for _, from := range []log.Offset{m.startOffset - 1, m.endOffset() + 1} {
		_, err := m.log.Read(from, math.MaxInt64, 100)
		require.Equal(m.t, &log.RangeError{Want: from, First: m.startOffset, Next: m.endOffset()}, err)
	}
	_, ok := m.log.EpochAt(m.endOffset())
	require.False(m.t, ok)
}
