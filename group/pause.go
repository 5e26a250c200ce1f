package group

// A pauseState exempts a group from expiry while an operator has paused its handlers, which may then be stopped
// for any time.
type pauseState struct {
	active    bool // set by the Service, from the metadata
	wasActive bool // at the previous Changed input
}

// refreshPause precedes each step, and updates the pause of a group that is new or gets the current metadata.
func (s *Service) refreshPause(c *Coordinator, in Input) {
	switch in.(type) {
	case Loaded, Changed:
	default:
		if c.groupEpoch > 0 || c.share.Exists() {
			return
		}
	}
	c.pause.active = s.meta.IsPaused(c.group)
}

// restartRetentionAfterPause gives an empty group that has just been resumed its whole retention again.
func (c *Coordinator) restartRetentionAfterPause() {
	if c.pause.wasActive && c.groupEpoch > 0 && !c.retentionDeadline().IsZero() {
		c.writeRecord(EpochRecord{Epoch: c.groupEpoch, Changed: c.now.UnixMilli()})
	}
	c.pause.wasActive = c.pause.active
}
