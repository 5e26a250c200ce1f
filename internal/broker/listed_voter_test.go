package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestMissingResizeIgnoresDeliberateChanges(t *testing.T) {
	type ids = []partition.BrokerID
	three := ids{1, 2, 3}
	for name, tt := range map[string]struct {
		list voterList
		want ids
	}{
		"one to three":           {voterList{listed: three, voters: ids{1}}, three},
		"three to five":          {voterList{listed: ids{5, 4, 3, 2, 1}, voters: ids{1, 2, 4}}, ids{1, 2, 3, 4, 5}},
		"keeps unlisted brokers": {voterList{listed: three, voters: ids{1}, registered: ids{1, 3, 7, 8}, resize: partition.Resize{Drained: ids{8}}}, ids{1, 2, 3, 7}},
		"canceled resize":        {voterList{listed: three, voters: ids{1}, resize: partition.Resize{Phase: partition.ResizeCancelled, Brokers: three}}, three},
		"earlier resize":         {voterList{listed: three, voters: ids{1}, resize: partition.Resize{Phase: partition.ResizeDone, Brokers: ids{1}}}, three},
		"not listed":             {voterList{listed: ids{1}, voters: ids{1}}, nil},
		"voter":                  {voterList{listed: three, voters: three}, nil},
		"learner":                {voterList{listed: three, voters: ids{1}, learners: ids{2}}, nil},
		"running resize":         {voterList{listed: three, voters: ids{1}, resize: partition.Resize{Phase: partition.ResizeRunning, Brokers: three}}, nil},
		"shrunk":                 {voterList{listed: three, voters: ids{1}, resize: partition.Resize{Phase: partition.ResizeDone, Brokers: ids{1}, Drained: ids{2, 3}}}, nil},
		"resized to two":         {voterList{listed: three, voters: ids{1}, resize: partition.Resize{Phase: partition.ResizeDone, Brokers: ids{1, 3}}}, nil},
		"removed":                {voterList{listed: three, voters: ids{1, 2}}, nil},
		"replaced":               {voterList{listed: three, voters: ids{1, 2, 4}}, nil},
	} {
		tt.list.self = 3
		require.Equal(t, tt.want, tt.list.missingResize(), name)
	}
}
