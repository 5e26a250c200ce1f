package quorum

import "context"

// silentElectionTimeouts is for how many election timeouts a leader that steps down sends nothing. The others
// campaign within two.
const silentElectionTimeouts = 3

// StepDown makes the other voters elect another leader. Unlike a transfer, it works although they lack entries that
// cannot reach them: this voter sends no raft messages for a while, as if it had failed. StepDown reports false,
// and does nothing, unless this voter is the leader and has yet to step down.
func (e *Engine) StepDown() bool {
	if !e.raftRunning() || e.raftRole != Leader || e.isSilent() {
		return false
	}
	e.silentUntilTick = e.ticks + silentElectionTimeouts*e.cfg.ElectionTicks
	return true
}

func (e *Engine) isSilent() bool { return e.ticks < e.silentUntilTick }

// StepDown calls [Engine.StepDown]. It does not wait for the election.
func (q *Quorum) StepDown(ctx context.Context) {
	_, _ = q.runRequest(ctx, q.requests, func(e *Engine) (Token, error) { // a stopped quorum leads nothing
		if e.StepDown() {
			q.cfg.Logger.Warn("controller steps down; too few voters can reach it", "broker", q.cfg.Self)
		}
		return 0, nil
	})
}
