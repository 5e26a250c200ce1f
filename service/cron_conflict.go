package service

import (
	"context"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	// cronConflictInterval is the time between checks. Of two services, the later one notices the conflict in its first.
	cronConflictInterval = 24 * time.Hour
	// cronConflictMargin delays that check, in case the handler has started late or the other clock is ahead.
	cronConflictMargin = time.Minute
)

// callerPackage returns the import path of the package that has called the caller.
func callerPackage() string {
	var pc [1]uintptr
	frame, _ := runtime.CallersFrames(pc[:runtime.Callers(3, pc[:])]).Next()
	info, _ := debug.ReadBuildInfo()
	return packageOf(frame.Function, info)
}

// packageOf returns the import path of a function's package. info may be nil.
func packageOf(function string, info *debug.BuildInfo) string {
	lastElement := strings.LastIndexByte(function, '/') + 1
	name, _, _ := strings.Cut(function[lastElement:], ".")
	if pkg := function[:lastElement] + name; pkg != "main" || info == nil {
		return pkg
	}
	return info.Path
}

// warnOfConflicts logs a warning each day while another service uses the job's name, until ctx ends.
func (e *cronEnqueuer) warnOfConflicts(ctx context.Context) error {
	for wait := diagnostics.CronConflictAfter + cronConflictMargin; sleep.For(ctx, wait); {
		limited, cancel := context.WithTimeout(ctx, cronStepTimeout)
		info, err := e.client.Group(e.group).Info(limited)
		cancel()
		if wait = cronConflictInterval; err != nil {
			wait = diagnostics.CronConflictAfter
		}
		var clients []string
		for _, m := range info.Members {
			if !m.Away {
				clients = append(clients, m.Client)
			}
		}
		if definitions := diagnostics.CronConflict(clients, e.now()); definitions != nil {
			e.logger.Warn("cron job is defined in several ways; one function runs the slots of all", "job", e.group,
				"definitions", strings.Join(definitions, "; "), "remedy", diagnostics.CronConflictRemedy)
		}
	}
	return nil
}
