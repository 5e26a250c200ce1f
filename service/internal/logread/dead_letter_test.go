package logread

import (
	"strconv"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

func intentFor(key int, from log.Offset) deadletter.Intent {
	return deadletter.Intent{KeyHash: deadletter.HashKey([]byte(strconv.Itoa(key))), From: from}
}

// findLetters returns the offset of each intent's dead letter, or -1.
func (f *fixture) findLetters(start, end log.Offset, intents ...deadletter.Intent) (offsets []log.Offset) {
	found, err := FindLetters(f.ctx, f.log.Router, f.log.Topic, start, end, intents...)
	f.NoError(err)
	for _, rec := range found {
		offset := log.Offset(-1)
		if rec != nil {
			offset = rec.Offset
		}
		offsets = append(offsets, offset)
	}
	return offsets
}

func TestFindLettersMatchesEachIntentWithinTheRange(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		f.write(0, 10)
		f.Equal([]log.Offset{2, 7, -1}, f.findLetters(0, 10, intentFor(2, 2), intentFor(7, 5), intentFor(4, 5)))
		f.Equal([]log.Offset{-1, 3, -1}, f.findLetters(3, 7, intentFor(2, 0), intentFor(3, 0), intentFor(7, 0)))
	})
}

func TestFindLettersReadsNothingBeforeTheOldestIntent(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		const n = 2000
		f.write(0, n)
		f.cluster.BandwidthAll(1e8)
		scan := timeOf(func() { f.findLetters(0, n, intentFor(n-1, 0)) })
		f.Less(timeOf(func() { f.findLetters(0, n, intentFor(n-1, n-1)) }), scan/4)
	})
}
