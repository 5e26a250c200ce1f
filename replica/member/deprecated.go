package member

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// This file keeps the exported names of earlier releases working.

// Deprecated: Use [NextRequestTiming].
type Turn = NextRequestTiming

// Deprecated: Use [OnMetadataChange].
const AtNews = OnMetadataChange

// Deprecated: Use [ShutdownPending].
func Awaited(t *partition.Table) bool { return ShutdownPending(t) }

// Deprecated: Use [CanShutDown].
func MayGo(t *partition.Table, self partition.BrokerID) bool { return CanShutDown(t, self) }

// Deprecated: Use [Member.TakeDiscardRetries].
func (m *Member) Again() []partition.ID { return m.TakeDiscardRetries() }

// Deprecated: Use [Member.MarkDiskFull].
func (m *Member) NoRoom(now time.Time) bool { return m.MarkDiskFull(now) }

// Deprecated: Use [Member.DiskFullCooldownElapsed].
func (m *Member) Rested(now time.Time) bool { return m.DiskFullCooldownElapsed(now) }

// Deprecated: Use [Member.ClearDiskFull].
func (m *Member) Room(now time.Time) bool { return m.ClearDiskFull(now) }
