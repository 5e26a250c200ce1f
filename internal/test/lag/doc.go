// Package lag tests the lag of groups with many and new partitions, and the deletion of their offsets.
package lag
