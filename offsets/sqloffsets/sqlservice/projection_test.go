package sqlservice

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

func TestHandleOutlastsTheDefaultAttemptsOnlyWithKeyHistory(t *testing.T) {
	for keyHistory, want := range map[bool][]int{true: {1, 2, 3}, false: {1, 3}} {
		t.Run(fmt.Sprint(keyHistory), func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "payments", KeyHistory: keyHistory}))
				outageEnd := time.Now().Add(30 * time.Minute)
				in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
					if p.ID == 2 && time.Now().Before(outageEnd) {
						return sqltest.ErrFault
					}
					return book(ctx, tx, p)
				})
				s.pay(in, 1, 2, 3)
				time.Sleep(45 * time.Minute)
				require.Equal(s, want, s.booked())
			})
		})
	}
}
