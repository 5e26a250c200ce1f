package sqlservice

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
)

func TestHandleTellsCopiedHeadersFromARepeat(t *testing.T) {
	first := origin.Origin{Source: 7, Sequence: origin.Sequence{Batch: 1, Row: 1}}
	again := first
	again.Round = 1
	for name, c := range map[string]struct {
		original    origin.Origin
		isCopy      bool
		deadLetters []int
		want        []int
	}{
		"copy":                       {first, true, nil, []int{1, 2}},
		"copy before its original":   {first, true, []int{1}, []int{1, 2}},
		"copy of a repeat":           {again, true, nil, []int{1, 2}},
		"repeat":                     {first, false, nil, []int{1}},
		"repeat before its original": {first, false, []int{1}, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				in := s.start("billing", rejecting(c.deadLetters...))
				require.NoError(s, payments.Create(s.ctx, in.App))
				original, _ := payments.Record(payment{1, "ann"})
				original = c.original.Add(original)
				if c.original.Round != 0 {
					original = origin.Seal(original)
				}
				second, _ := payments.Record(payment{2, "ann"})
				second = origin.Seal(again.Add(second))
				if c.isCopy {
					second.Headers = slices.Clone(original.Headers)
				}
				_, err := in.Producer().Send(s.ctx, original)
				require.NoError(s, err)
				time.Sleep(time.Minute)
				_, err = in.Producer().Send(s.ctx, second)
				require.NoError(s, err)
				s.payAndStop(in)
				s.start("billing", book)
				if c.deadLetters != nil {
					s.sendBack(s.letters("billing")...)
				}
				s.requireBookedSoon(c.want...)
			})
		})
	}
}
