package trips

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDatesWithTwoDigitYearsAreParsed(t *testing.T) {
	const ambiguous = "does not show the order of day, month and year"
	for _, tt := range []struct{ date, other, want, err string }{
		{date: "3/23/19 8:21 PM", want: "2019-03-23 20:21:00"},
		{date: "23-Mar-19 20:21", want: "2019-03-23 20:21:00"},
		{date: "Mar 23, 19 20:21", want: "2019-03-23 20:21:00"},
		{date: "23.03.99 20:21:09.5", want: "1999-03-23 20:21:09"},
		{date: "99-03-23T20:21", want: "1999-03-23 20:21:00"},
		{date: "3/3/19 20:21", want: "2019-03-03 20:21:00"},
		{date: "3/4/19 20:21", other: "3/23/19 20:21", want: "2019-03-04 20:21:00"},
		{date: "4/3/19 20:21", other: "23/3/19 20:21", want: "2019-03-04 20:21:00"},
		{date: "23/3/19 20:21", other: "4/3/19 20:21", want: "2019-03-23 20:21:00"},
		{date: "3/4/19 20:21", err: ambiguous},
		{date: "3/4/19 20:21", other: "45/45/45 20:21", err: ambiguous},
		{date: "19-03-23 20:21", other: "19-03-04 20:21", err: ambiguous},
		{date: "04/03/19 20:21", other: "23/03/19 20:21", err: ambiguous},
		{date: "23/03/19 20:21", other: "03/23/19 20:21", err: ambiguous},
		{date: "2/30/19 20:21", err: "is not a time"},
	} {
		var order dateParser
		order.observe(tt.date)
		order.observe(tt.other)
		got, err := order.parse(tt.date)
		if tt.err != "" {
			require.ErrorContains(t, err, tt.err, tt.date)
			continue
		}
		require.NoError(t, err, tt.date)
		require.Equal(t, tt.want, got.Format(time.DateTime), tt.date)
	}
}

func TestAmbiguousDateIsRejectedIfFileMixesDayAndMonthOrder(t *testing.T) {
	var order dateParser
	order.observe("23/03/2019 10:00")
	order.observe("03/23/2019 10:00")
	_, err := order.parse("04/03/2019 10:00")
	require.ErrorContains(t, err, "does not show the order")
}
