package topics

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatch(t *testing.T) {
	names := []string{"orders", "orders.eu", "orders.eu.paid", "orders-eu", "Orders.eu", "old.orders.eu", "users.paid"}
	for entry, want := range map[string][]string{
		"orders":        {"orders"},
		"orders.*":      {"orders.eu"},
		"orders.**":     {"orders.eu", "orders.eu.paid"},
		"orders*":       {"orders", "orders-eu"},
		"orders.*.paid": {"orders.eu.paid"},
		"*.paid":        {"users.paid"},
		"**.paid":       {"orders.eu.paid", "users.paid"},
		"*":             {"orders", "orders-eu"},
		"**":            names,
	} {
		require.NoError(t, Validate(entry))
		require.Equal(t, want, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !Match(entry, name) }), entry)
	}
	require.True(t, MatchAny([]string{"users", "orders.*"}, "orders.eu"))
	require.False(t, MatchAny([]string{"users", "orders.*"}, "users.paid"))
	require.False(t, Match(strings.Repeat("**a", 80)+"b", strings.Repeat("a", 249)), "backtracking would never finish")
}

func randomString(rng *rand.Rand, alphabet string, maxLen int) string {
	b := make([]byte, 1+rng.IntN(maxLen))
	for i := range b {
		b[i] = alphabet[rng.IntN(len(alphabet))]
	}
	return string(b)
}

func TestMatchAgreesWithRegexp(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	translate := strings.NewReplacer("**", ".*", "*", `[^.]*`, ".", `\.`)
	for range 300 {
		pattern := randomString(rng, "ab.**", 6)
		re := regexp.MustCompile("^" + translate.Replace(pattern) + "$")
		for range 30 {
			name := randomString(rng, "ab.", 6)
			require.Equal(t, re.MatchString(name), Match(pattern, name), "%q, %q", pattern, name)
		}
	}
}

func TestValidateExplainsForeignSyntax(t *testing.T) {
	for entry, want := range map[string]string{
		"orders.#":                     "use **",
		"orders.>":                     "use **",
		`^orders\..*`:                  "regular expressions",
		"orders-.*":                    "regular expressions",
		".*":                           "regular expressions",
		"orders.[a-z]":                 "regular expressions",
		"orders.***":                   "only wildcards",
		"orders.* ":                    "use 1 to 249",
		"":                             "use 1 to 249",
		strings.Repeat("a", 249) + "*": "use 1 to 249",
	} {
		require.ErrorContains(t, Validate(entry), want, entry)
	}
}

func TestCompareAgreesWithMatch(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 6; i++ {
		names = append(names, names[i]+"a", names[i]+"x", names[i]+".")
	}
	rng := rand.New(rand.NewPCG(3, 4))
	for range 150 {
		a, b := randomString(rng, "a.**", 3), randomString(rng, "a.**", 3)
		var want, got [3]bool
		for _, name := range names[1:] {
			inA, inB := Match(a, name), Match(b, name)
			want = [3]bool{want[0] || inA && !inB, want[1] || inB && !inA, want[2] || inA && inB}
		}
		got[0], got[1], got[2] = Compare(a, b)
		require.Equal(t, want, got, "%q, %q", a, b)
	}
}
