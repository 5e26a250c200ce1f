package member

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// This file keeps the exported names of earlier releases working.

// Turn is a former name.
//
// Deprecated: Use [NextRequestTiming].
type Turn = NextRequestTiming

// AtNews is a former name.
//
// Deprecated: Use [OnMetadataChange].
const AtNews = OnMetadataChange

// Awaited is a former name.
//
// Deprecated: Use [ShutdownPending].
func Awaited(t *partition.Table) bool { return ShutdownPending(t) }

// MayGo is a former name.
//
// Deprecated: Use [CanShutDown].
func MayGo(t *partition.Table, self partition.BrokerID) bool { return CanShutDown(t, self) }

// Again is a former name.
//
// Deprecated: Use [Member.TakeDiscardRetries].
func (m *Member) Again() []partition.ID { return m.TakeDiscardRetries() }

// NoRoom is a former name.
//
// Deprecated: Use [Member.MarkDiskFull].
func (m *Member) NoRoom(now time.Time) bool { return m.MarkDiskFull(now) }

// Rested is a former name.
//
// Deprecated: Use [Member.DiskFullCooldownElapsed].
func (m *Member) Rested(now time.Time) bool { return m.DiskFullCooldownElapsed(now) }

// Room is a former name.
//
// Deprecated: Use [Member.ClearDiskFull].
func (m *Member) Room(now time.Time) bool { return m.ClearDiskFull(now) }
