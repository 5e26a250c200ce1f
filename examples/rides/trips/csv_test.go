package trips

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const twoTrips = `pickup,passengers,total,color,pickup_zone,dropoff_zone
2019-03-23 20:21:09,1,12.95,yellow,Lenox Hill West,"Café, SoHo"
2019-03-04 16:11:55,2,9.3,green,,
`

func TestParseTripsAcceptsCommonCSVVariants(t *testing.T) {
	want := []Trip{
		{Pickup: time.Date(2019, 3, 23, 20, 21, 9, 0, time.UTC), Passengers: 1, Cents: 1295, Zone: "Lenox Hill West", To: "Café, SoHo"},
		{Pickup: time.Date(2019, 3, 4, 16, 11, 55, 0, time.UTC), Passengers: 2, Cents: 930},
	}
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(twoTrips) }
	for name, text := range map[string]string{
		"plain":                     twoTrips,
		"byte-order mark":           "\ufeff" + twoTrips,
		"CRLF":                      replace("\n", "\r\n"),
		"CR":                        replace("\n", "\r"),
		"no final newline":          strings.TrimSpace(twoTrips),
		"trailing empty lines":      twoTrips + "\n  \n,,,,,\n",
		"empty line in the middle":  replace("SoHo\"\n", "SoHo\"\n\n"),
		"semicolons":                replace(`"Café, SoHo"`, "Café, SoHo", ",", ";"),
		"tabs":                      replace(`"Café, SoHo"`, "Café, SoHo", ",", "\t"),
		"decimal commas":            replace(`"Café, SoHo"`, `"Café, SoHo"`, "12.95", "12,95", "9.3", "9,3", ",", ";"),
		"sep= line":                 "sep=^\n" + replace(`"Café, SoHo"`, "Café, SoHo", ",", "^"),
		"title rows":                "Trips; \"March\",,\n\ntotal,2\n" + twoTrips,
		"day first":                 replace("2019-03-23", "23/03/2019", "2019-03-04", "04/03/2019"),
		"month first":               replace("2019-03-23 20:21:09", "3/23/2019 8:21:09 PM", "2019-03-04 16:11:55", "3/4/2019 4:11:55\u202fpm"),
		"dots and slashes":          replace("2019-03-23", "2019/03/23", "2019-03-04", "4.3.2019"),
		"month names":               replace("2019-03-23 20:21:09", `"March 23, 2019 20:21:09"`, "2019-03-04", "04-Mar-2019"),
		"quoted fields":             replace("12.95", `"12.95"`, "Lenox Hill West", `"Lenox Hill West"`, "pickup,", `"pickup",`),
		"capitals and spaces":       replace("pickup,", " Pickup ,", "pickup_zone", "Pickup Zone", "total", "TOTAL"),
		"dates with T":              replace("23 20", "23T20", "04 16", "04T16"),
		"dates with a zone":         replace("23 20:21:09", "23T20:21:09Z", "04 16:11:55", "04T16:11:55.000Z"),
		"whole numbers with a .0":   replace(",1,", ",1.0,", ",2,", ",2.0,"),
		"no-break and other spaces": replace("Lenox Hill", " Lenox\u00a0 Hill", ",1,", ", 1 ,"),
	} {
		t.Run(name, func(t *testing.T) {
			trips, err := parseTrips(text)
			require.NoError(t, err)
			require.Equal(t, want, trips)
		})
	}
}

func TestParseTripsErrorsNameLineColumnAndCause(t *testing.T) {
	tests := map[string]struct{ old, new, want string }{
		"empty file":            {twoTrips, "", `line 1: the header has no column "pickup"`},
		"column missing":        {"total", "sum", `line 1: the header has no column "total"`},
		"column twice":          {"color", "Total", `line 1: the header has the column "total" twice`},
		"no trips":              {twoTrips[strings.Index(twoTrips, "\n"):], "\n", `line 2: there are no trips`},
		"ambiguous date":        {"2019-03-04", "04/03/2019", `line 3, column "pickup": "04/03/2019 16:11:55" does not show the order of day, month and year; write a four-digit year first, as in 2019-03-23 20:21:09`},
		"no such date":          {"2019-03-04", "2019-02-30", `line 3, column "pickup": "2019-02-30 16:11:55" is not a time such as 2019-03-23 20:21:09`},
		"header after a title":  {"pickup,", "Trips\n\nstart,", `line 3: the header has no column "pickup"`},
		"row after a title":     {twoTrips, "sep=,\nTrips\n" + twoTrips + "x", `record on line 6: wrong number of fields`},
		"half a passenger":      {",2,", ",2.5,", `line 3, column "passengers": "2.5" is not a number of passengers`},
		"no amount":             {"9.3", "NaN", `line 3, column "total": "NaN" is not an amount such as 12.95`},
		"comma in an amount":    {"9.3", `"9,300"`, `line 3, column "total": "9,300" is not an amount such as 12.95`},
		"first of two errors":   {"2,9.3", "x,y", `line 3, column "passengers": "x" is not a number of passengers`},
		"Windows-1252":          {"Café", "Caf\xe9", `line 2 is not UTF-8 text; save the file as UTF-8`},
		"UTF-16":                {"pickup", "\xff\xfep\x00i\x00", `line 1 is not UTF-8 text; save the file as UTF-8`},
		"UTF-16 without a mark": {"pickup", "p\x00i\x00", `line 1 is not UTF-8 text; save the file as UTF-8`},
		"field missing":         {"green,", "", `record on line 3: wrong number of fields`},
		"quote in the field":    {"green", `gr"een`, `parse error on line 3, column 29: bare " in non-quoted-field`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := parseTrips(strings.Replace(twoTrips, tt.old, tt.new, 1))
			require.EqualError(t, err, tt.want)
		})
	}
}

func TestParseTripsAcceptsFormattedAmounts(t *testing.T) {
	for text, want := range map[string]int{"1,209.5": 120950, "-1.209,50": -120950, "1\u00a0209,5": 120950, "\u22129.5": -950} {
		trips, err := parseTrips(strings.Replace(twoTrips, "12.95", `"`+text+`"`, 1))
		require.NoError(t, err)
		require.Equal(t, want, trips[0].Cents, text)
	}
}

func FuzzParseTrips(f *testing.F) {
	f.Add([]byte("sep=,\nTrips\n" + twoTrips))
	f.Fuzz(func(t *testing.T, data []byte) {
		if trips, err := parseTrips(string(data)); err != nil {
			require.ErrorContains(t, err, "line ")
		} else {
			require.NotEmpty(t, trips)
		}
	})
}
