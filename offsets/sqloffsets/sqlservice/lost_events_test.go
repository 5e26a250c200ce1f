package sqlservice

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

func TestHandlerWarnsOnceOfEventsThatRestoreHasLost(t *testing.T) {
	for name, test := range map[string]struct {
		keyHistory  bool
		lost, later []int
		warnings    int
	}{
		"lost":               {keyHistory: true, lost: []int{2}, warnings: 1},
		"lost and continued": {keyHistory: true, lost: []int{2}, later: []int{3}, warnings: 1},
		"complete backup":    {keyHistory: true, later: []int{3}},
		"no KeyHistory":      {lost: []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "payments", KeyHistory: test.keyHistory}))
				in := s.start("billing", book)
				s.pay(in, 1)
				time.Sleep(time.Minute)
				store := s.backUp()
				s.pay(in, test.lost...)
				time.Sleep(time.Minute)
				require.NoError(s, in.stop())

				s.restore(store, backup.RestoreConfig{})
				s.pay(s.start("billing", book), test.later...)
				time.Sleep(auditInterval + time.Minute)
				require.Equal(s, test.warnings, strings.Count(s.log.String(), "events that a restore has lost"), s.log.String())
				require.Len(s, s.booked(), 1+len(test.lost)+len(test.later))
			})
		})
	}
}
