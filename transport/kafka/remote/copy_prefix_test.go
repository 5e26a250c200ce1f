package remote

import (
	"fmt"
	"strings"
	"testing"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// parseLog parses one word per offset: "." for a gap, or a key and a timestamp, as in "a1". An
// upper-case key makes the record a tombstone.
func parseLog(text string) (recs []log.Record, end log.Offset) {
	for word := range strings.FieldsSeq(text) {
		if word != "." {
			rec := log.Record{Offset: end, Key: []byte(strings.ToLower(word[:1])), Timestamp: int64(word[1] - '0')}
			if word[0] >= 'a' {
				rec.Value = []byte{}
			}
			recs = append(recs, rec)
		}
		end++
	}
	return recs, end
}

func TestPrefixMatcherPairsRecordsOrRefuses(t *testing.T) {
	const refused = "refused"
	for name, tt := range map[string]struct {
		compacted            bool
		source, target, want string // want has the target offset of each source record, or "-"
	}{
		"empty target":                     {false, "a1 b2", "", "- -"},
		"prefix":                           {false, ". a1 b2 c3", "a1 b2", "0 1 -"},
		"identical records":                {false, "a1 a1 a1", "a1 a1", "0 1 -"},
		"longer target":                    {false, "a1", "a1 b2", refused},
		"empty source":                     {false, ".", "a1", refused},
		"hole in the target":               {false, "a1 b2 c3", "a1 c3", refused},
		"gap without compaction":           {false, "a1 b2", ". b2", refused},
		"expired in the source":            {false, ". . c3 d4", "a1 b2 c3", "2 -"},
		"everything copied has expired":    {false, ". . c3", "a1 b2", refused},
		"foreign record first":             {false, "a1 b2", "x1 a1", refused},
		"foreign record between":           {false, ". . a1 b2", "a1 x1 b2", refused},
		"compacted target":                 {true, "a1 a2 b3 c4", ". a2 b3", "0 1 2 -"},
		"gap at the end":                   {true, "a1 b2 c3", "a1 .", refused},
		"compacted source":                 {true, "b1 . c3 a4", "b1 a2 c3", "0 2 -"},
		"everything copied was compacted":  {true, ". . a3", "a1 a2", "-"},
		"removed with a copied tombstone":  {true, ". . b3 c4", "a1 A2 b3", "2 -"},
		"removed with a missed tombstone":  {true, ". b2 . c4", "a1 b2", refused},
		"newer foreign value":              {true, ". a2", "a9", refused},
		"newer foreign tombstone":          {true, ". a2", "A9", refused},
		"older foreign value, without gap": {true, "a2", "a1", refused},
		"both compacted":                   {true, ". a2 b3 c4", ". a2 b3", refused},
	} {
		t.Run(name, func(t *testing.T) {
			source, _ := parseLog(tt.source)
			target, end := parseLog(tt.target)
			m := prefixMatcher{target: offsetRange{0, end}, sourceCompacted: tt.compacted, targetCompacted: tt.compacted}
			m.next = func() (rec consume.Record, _ error, ok bool) {
				if ok = len(target) > 0; ok {
					rec.Record, target = target[0], target[1:]
				}
				return rec, nil, ok
			}
			pair := func() string {
				var offsets []string
				for _, rec := range source {
					switch at, copied, err := m.match(&rec); {
					case err != nil:
						return refused
					case copied:
						offsets = append(offsets, fmt.Sprint(at))
					default:
						offsets = append(offsets, "-")
					}
				}
				if m.finish() != nil {
					return refused
				}
				return strings.Join(offsets, " ")
			}
			require.Equal(t, tt.want, pair())
		})
	}
}
