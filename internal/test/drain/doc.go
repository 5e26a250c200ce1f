// Package drain tests that a backlog of jobs that has filled the disks drains without an operator.
package drain
