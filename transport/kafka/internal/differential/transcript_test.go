package differential

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A transcript is the normalized result of a scenario. Its text form is the recording.
type transcript []step

// A step is one request with its response.
type step struct {
	title   string // API, version and label
	request string // only for the reader
	objects []object
}

// An object is one struct of a response, without the structs that it contains.
type object struct {
	path   string // such as ".Topics[orders].Partitions[0]"; "." is the response itself
	fields []field
}

// A field has a value without spaces, except within double quotes.
type field struct{ name, value string }

func (t transcript) String() string {
	var steps []string
	for _, s := range t {
		steps = append(steps, s.String())
	}
	return strings.Join(steps, "\n")
}

func (s step) String() string {
	var b strings.Builder
	b.WriteString(s.title + "\n")
	if s.request != "" {
		b.WriteString("  > " + s.request + "\n")
	}
	for _, o := range s.objects {
		if o.path == "." && len(o.fields) == 0 {
			continue
		}
		b.WriteString("  " + o.path)
		for _, f := range o.fields {
			b.WriteString(" " + f.name + "=" + f.value)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// wordPattern matches a path or a field of a recording.
var wordPattern = regexp.MustCompile(`(?:[^\s"]|"(?:[^"\\]|\\.)*")+`)

func parseTranscript(text string) (transcript, error) {
	var t transcript
	for i, line := range strings.Split(text, "\n") {
		content, indented := strings.CutPrefix(strings.TrimSuffix(line, "\r"), "  ")
		switch {
		case content == "":
		case !indented:
			t = append(t, step{title: content})
		case len(t) == 0:
			return nil, fmt.Errorf("line %d belongs to no step", i+1)
		case strings.HasPrefix(content, "> "):
			t[len(t)-1].request = content[2:]
		default:
			words := wordPattern.FindAllString(content, -1)
			o := object{path: words[0]}
			for _, word := range words[1:] {
				name, value, _ := strings.Cut(word, "=")
				o.fields = append(o.fields, field{name, value})
			}
			t[len(t)-1].objects = append(t[len(t)-1].objects, o)
		}
	}
	return t, nil
}

// A mismatch is a value that differs between two transcripts.
type mismatch struct{ step, path, want, got string }

// String returns the text that the patterns of deliberate differences are matched against.
func (m mismatch) String() string {
	return fmt.Sprintf("%s %s: Kafka %s, Samsa %s", m.step, m.path, m.want, m.got)
}

// compare returns all mismatches up to the first step that the transcripts do not share.
func compare(want, got transcript) []mismatch {
	title := func(t transcript, i int) string {
		if i < len(t) {
			return t[i].title
		}
		return "the end"
	}
	var all []mismatch
	for i := range max(len(want), len(got)) {
		if title(want, i) != title(got, i) {
			return append(all, mismatch{"step", fmt.Sprint(i + 1), title(want, i), title(got, i)})
		}
		all = append(all, compareSteps(want[i], got[i])...)
	}
	return all
}

// compareSteps reports an object that only one side has as a single mismatch, without its contents.
func compareSteps(want, got step) []mismatch {
	sides := [2]map[string][]field{{".": nil}, {".": nil}}
	var paths []string
	for i, s := range []step{want, got} {
		for _, o := range s.objects {
			sides[i][o.path], paths = o.fields, append(paths, o.path)
		}
	}
	slices.Sort(paths)
	var all []mismatch
	var oneSided []string
	for _, path := range slices.Compact(paths) {
		wantFields, inWant := sides[0][path]
		gotFields, inGot := sides[1][path]
		if slices.ContainsFunc(oneSided, func(parent string) bool { return strings.HasPrefix(path, parent+".") }) {
			continue
		}
		if inWant != inGot {
			presence := map[bool]string{true: "present", false: "absent"}
			all, oneSided = append(all, mismatch{want.title, path, presence[inWant], presence[inGot]}), append(oneSided, path)
			continue
		}
		first := len(all)
		for _, f := range slices.Concat(wantFields, gotFields) {
			m := mismatch{want.title, strings.TrimSuffix(path, ".") + "." + f.name, valueOf(wantFields, f.name), valueOf(gotFields, f.name)}
			if m.want != m.got && !slices.Contains(all[first:], m) {
				all = append(all, m)
			}
		}
	}
	return all
}

func valueOf(fields []field, name string) string {
	for _, f := range fields {
		if f.name == name {
			return f.value
		}
	}
	return "default"
}

func TestCompareReportsEveryMismatch(t *testing.T) {
	const kafka = `First
  > ignored
  . ErrorCode=INVALID_REQUEST
  .Topics["a b"] Value="x \" y" Size=1
  .Topics[c]
  .Topics[c].Partitions[0] Offset=1

Second
`
	want, err := parseTranscript(kafka)
	require.NoError(t, err)
	require.Equal(t, kafka, want.String())
	require.Empty(t, compare(want, want))
	got, err := parseTranscript("First\n  .Topics[\"a b\"] Value=\"x \\\" y\" Size=2 Extra=1\n  .Topics[d]\n")
	require.NoError(t, err)
	require.Equal(t, []mismatch{
		{"First", ".ErrorCode", "INVALID_REQUEST", "default"},
		{"First", `.Topics["a b"].Size`, "1", "2"},
		{"First", `.Topics["a b"].Extra`, "default", "1"},
		{"First", ".Topics[c]", "present", "absent"},
		{"First", ".Topics[d]", "absent", "present"},
		{"step", "2", "Second", "the end"},
	}, compare(want, got))
}
