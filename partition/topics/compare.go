package topics

import "strings"

// Compare relates the names that two topic names or patterns match. It reports whether there is a
// name that only a matches, one that only b matches, and one that both match.
func Compare(a, b string) (onlyA, onlyB, both bool) {
	if !IsPattern(a) && !IsPattern(b) {
		return a != b, a != b, a == b
	}
	// Run both patterns on all inputs at once. "?" stands for the characters that neither contains.
	alphabet := strings.ReplaceAll(a+b, "*", "") + ".?"
	start := [2]positions{positions{0: true}.skipWildcards(a), positions{0: true}.skipWildcards(b)}
	seen := map[[2]positions]bool{start: true}
	for queue := [][2]positions{start}; len(queue) > 0; queue = queue[1:] {
		for _, c := range []byte(alphabet) {
			next := [2]positions{queue[0][0].step(a, c), queue[0][1].step(b, c)}
			matchesA, matchesB := next[0][len(a)], next[1][len(b)]
			onlyA, onlyB, both = onlyA || matchesA && !matchesB, onlyB || matchesB && !matchesA, both || matchesA && matchesB
			if !seen[next] {
				seen[next], queue = true, append(queue, next)
			}
		}
	}
	return onlyA, onlyB, both
}

// positions is the set of the offsets in a valid pattern that some input can have reached.
type positions [maxNameBytes + 1]bool

// step returns the positions after one more character of input.
func (p positions) step(pattern string, c byte) (next positions) {
	for i := range len(pattern) {
		switch {
		case !p[i]:
		case pattern[i] == c:
			next[i+1] = true
		case pattern[i] == '*' && (c != '.' || strings.HasPrefix(pattern[i:], "**")):
			next[i] = true
		}
	}
	return next.skipWildcards(pattern)
}

// skipWildcards adds the positions that are reached if wildcards match nothing.
func (p positions) skipWildcards(pattern string) positions {
	for i := range len(pattern) {
		p[i+1] = p[i+1] || p[i] && pattern[i] == '*'
	}
	return p
}
