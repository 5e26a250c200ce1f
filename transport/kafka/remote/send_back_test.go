package remote

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func TestDeadLetterIsSentBackOnce(t *testing.T) {
	for _, denied := range []bool{false, true} {
		inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
			var inits atomic.Int32
			kafka.ControlKey(int16(kmsg.InitProducerID), func(r kmsg.Request) (kmsg.Response, error, bool) {
				kafka.KeepControl()
				if r.(*kmsg.InitProducerIDRequest).TransactionalID == nil {
					return nil, nil, false
				}
				inits.Add(1)
				resp := r.ResponseKind().(*kmsg.InitProducerIDResponse)
				resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
				return resp, nil, denied
			})
			client := kafka.dial()
			var calls atomic.Int32
			defer startHandlers(ctx, t, client, handle.Config{Group: "mail", Topics: []string{"busy"}}, func(context.Context, samsa.Record) error {
				if calls.Add(1) == 1 {
					return handle.Permanent(errors.New("no mailbox"))
				}
				return nil
			})()
			sendEach(t, client, keyedRecord("busy", "a"))
			time.Sleep(time.Minute)

			var callers sync.WaitGroup
			for letter, err := range handle.Letters(ctx, client, "mail") {
				require.NoError(t, err)
				for _, caller := range []*samsa.Client{client, kafka.dial()} {
					callers.Go(func() { assert.NoError(t, handle.SendBack(ctx, caller, "mail", letter)) })
				}
				callers.Wait()
				require.NoError(t, handle.SendBack(ctx, kafka.dial(), "mail", letter))
			}
			time.Sleep(time.Minute)
			require.EqualValues(t, 2, calls.Load())
			require.Positive(t, inits.Load())
			for letter, err := range handle.Letters(ctx, client, "mail") {
				require.Failf(t, "a dead letter is left", "%s, %v", letter.ID(), err)
			}
		})
	}
}
