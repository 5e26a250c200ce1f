// Package turns tests how loops, polls and handlers share themselves among partitions, in virtual time.
// With -v it prints the figures. Package group/turns has the rule and its model.
package turns
