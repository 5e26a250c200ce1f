package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func decodeLine(line string) (rec jsonRecord, warnings []string, err error) {
	in := jsonLineDecoder{onWarning: func(w string) { warnings = append(warnings, w) }}
	err = in.decode([]byte(line), &rec)
	return rec, warnings, err
}

func TestJSONBytesAreNilOnlyForNull(t *testing.T) {
	want := map[string]jsonBytes{`null`: nil, `""`: {}, `"a\n"`: jsonBytes("a\n"), `{"Base64":"/w=="}`: {0xff}, `{"base64":""}`: {}}
	want[`"\ud83d\ude00 \ufffd \u00e9"`] = jsonBytes("😀 \ufffd é")
	for _, text := range []string{`{"a":1,"a":"\ud800"}`, `{"city": "Rome"}`, `{}`, `[1,null]`, `12345678901234567890.10`, `false`, `{"Base64":"/w==","name":"a"}`} {
		want[text] = jsonBytes(text)
	}
	for text, c := range want {
		rec, warnings, err := decodeLine(fmt.Sprintf(` {"key": %s ,"Value": %[1]s ,"Headers":[{"Key":"h","Value": %[1]s }]}`, text))
		require.NoError(t, err, text)
		require.Empty(t, warnings, text)
		require.Equal(t, jsonRecord{Key: c, Value: c, Headers: []jsonHeader{{"h", c}}}, rec, text)
	}
}

func TestJSONErrorsNameTheCause(t *testing.T) {
	for line, want := range map[string]string{
		`{`:                                    "unexpected end of JSON input, at byte 1; write one JSON object per line",
		`[`:                                    "JSON array",
		`[{"Value":1}]`:                        "JSON array",
		"```json":                              "Markdown fence",
		`// orders`:                            "no comments",
		`{"Value":1,}`:                         "trailing comma",
		`[1]`:                                  "[1] is not an object",
		"{\"Value\":\"caf\xe9\"}":              "not UTF-8",
		`{"Key":"a\ud83d","Value":1}`:          `field Key: "a\ud83d" has half of a surrogate pair`,
		`{"Value":"\ude00\ud83d"}`:             "surrogate",
		`{"Headers":[{"Key":"\ud83d"}]}`:       "surrogate",
		`{"Headers":[{"Value":"\ud83d"}]}`:     "surrogate",
		`{"Value":{"Base64":null}}`:            `field Value: {"Base64":null} does not hold a string`,
		`{"Key":{"Base64":"?"}}`:               `field Key: {"Base64":"?"} does not hold a string`,
		`{"Time":"01/02/2026"}`:                `field Time: "01/02/2026" is not a time`,
		`{"Time":1700000000}`:                  `field Time: 1700000000 is not a time`,
		`{"Headers":{"a":"b"}}`:                "field Headers: write a list",
		`{"Headers":["a"]}`:                    "field Headers: write a list",
		`{"Headers":[{"Value":{"Base64":1}}]}`: `field Headers: {"Base64":1} does not hold a string`,
	} {
		_, _, err := decodeLine(line)
		require.ErrorContains(t, err, want, line)
	}
}

func TestJSONInputLimitsNumberOfWarnings(t *testing.T) {
	line := `{"Value":1,"value":2,"Headers":[{"Name":"a"}]`
	for i := range 100 {
		line += fmt.Sprintf(`,"f%d":0`, i)
	}
	_, warnings, err := decodeLine(line + "}")
	require.NoError(t, err)
	require.Contains(t, warnings[0], "field value is repeated")
	require.Contains(t, warnings[1], `unknown field "Name" in Headers`)
	require.Equal(t, []string{"further warnings are not shown"}, warnings[maxWarnings:])
}

func TestProduceJSONSkipsBlankLinesAndWarnsOnce(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create users -compact")
	s.stdin = "\n" + `{"Value":{"city":"Rome"},"When":1}` + "\r" + `{"Value":2,"When":1}` + "\r\n \t\n" + `{"Key":"bob"}` + "\n\n"
	code, out, warnings := s.run("produce users -json -key ann")
	require.Zero(t, code, warnings)
	require.Empty(t, out)
	require.Equal(t, `samsa: warning: line 2: unknown field "When"; a record has Key, Value, Time and Headers
samsa: warning: line 5: there is no field Value, so the whole line is the value
`, warnings)
	require.Equal(t, `{"city":"Rome"}`+"\n2\n"+`{"Key":"bob"}`+"\n", s.mustRun("consume users -from earliest -until latest -raw -n -1"))
	s.stdin = `{"Key":"a","Value":1}` + "\n\n{\n"
	s.requireExit(1, "line 3: unexpected end", "produce users -json")
	s.requireExit(1, "records sent to users: 1", "produce users -json")
}

func TestJSONTimeAcceptsCommonFormats(t *testing.T) {
	want := time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-01-31T08:00:00Z", "2026-01-31 08:00Z", "2026-01-31 08:00:00.000 UTC", "2026/1/31 9:00:00 +0100",
		"2026-01-31 03:00:00-05", want.String(), want.Local().Format(time.DateTime),
	} {
		rec, _, err := decodeLine(`{"Time":"` + text + `"}`)
		require.NoError(t, err)
		require.Equal(t, want, rec.Time.UTC(), text)
	}
}

func FuzzInput(f *testing.F) {
	for _, seed := range []string{
		`{"Key":{"Base64":"/w=="},"Value":{"a":1},"Time":"2026-01-31 08:00","Headers":[{"Key":"h"}]}`,
		"1w2.5d", "1.5GiB", "-from 2026-01-31 08:00 consume a", "a\r\nb\rc",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = cli.ParseSize(text)
		_, _ = cli.ParseStartPosition(text)
		findCommand(strings.Fields(text))
		if d, err := cli.ParseDuration(text); err == nil && d < 0 {
			require.Contains(t, text, "-")
		}
		var kept string
		for line, err := range splitJSONLines(readLines(t.Context(), strings.NewReader(text))) {
			require.NoError(t, err)
			require.NotNil(t, line, "an empty line is not a tombstone")
			kept += string(line)
		}
		endings := strings.NewReplacer("\r", "", "\n", "")
		require.Equal(t, endings.Replace(text), endings.Replace(kept))
		if rec, _, err := decodeLine(text); err == nil && rec.Value == nil {
			var fields struct{ Value json.RawMessage }
			require.NoError(t, json.Unmarshal([]byte(text), &fields))
			require.Equal(t, "null", string(fields.Value))
		}
		want := jsonRecord{Key: jsonBytes(text), Value: jsonBytes(text)}
		printed, err := cli.EncodeJSON(want)
		require.NoError(t, err)
		got, _, err := decodeLine(string(cli.EscapeJSON(printed)))
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}
