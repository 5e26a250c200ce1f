package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
)

// Only a start reads the small files of the directory and its replicas, and it has nothing to repair them
// from. So a running broker verifies them daily, and rewrites damaged ones from memory.

const fileRewriteRetryInterval = time.Minute

func (n *Node) runFileScrubLoop() {
	for wait := scrubInterval; !n.cfg.InMemory && sleep.For(n.ctx, wait); {
		s := fileScrub{node: n}
		n.runOnRoleLoop(func() { n.dir.VisitFiles(s.visit) })
		for _, r := range n.allReplicas() {
			s.scrubReplica(r)
		}
		s.report()
		if wait = scrubInterval; s.damage != "" && !n.cfg.DisableSelfHealing {
			wait = fileRewriteRetryInterval
		}
	}
}

// scrubFilesAtClose covers only the files without which the whole broker could not start.
func (n *Node) scrubFilesAtClose() {
	if !n.cfg.InMemory && !n.failed.Load() {
		s := fileScrub{node: n, closing: true}
		n.dir.VisitFiles(s.visit)
		s.report()
	}
}

// runOnRoleLoop runs task with exclusive use of n.dir and waits for it, unless the node stops first.
func (n *Node) runOnRoleLoop(task func()) {
	done := make(chan struct{})
	select {
	case n.roleLoopTasks <- func() { task(); close(done) }:
		<-done
	case <-n.ctx.Done():
	}
}

// A fileScrub is one pass over the small files.
type fileScrub struct {
	node    *Node
	closing bool
	damage  string // describes the first file that stays damaged
}

func (r *Replica) visitFiles(visit log.FileVisitor) {
	if !r.Unusable.Load() {
		r.env.dir.VisitLabel(visit, r.Path, r.Label())
		_ = r.Log.VisitMetadataFiles(visit) // fails only if the log is closed or has failed
	}
}

// scrubReplica involves the replica's owner only after it has found damage, because that wakes an idle broker.
func (s *fileScrub) scrubReplica(r *Replica) {
	damaged := false
	r.visitFiles(func(_ string, verify, _ func() error) { damaged = damaged || s.isDamage(verify()) })
	if damaged {
		s.node.runOnRoleLoop(func() { // both that loop and the owner write the label
			r.runExclusively(func(time.Time) { r.visitFiles(s.visit) })
		})
	}
	if r.ctx.Err() == nil && r.isSoleReplica() {
		if err := r.Log.AdvanceRecoveryPoint(); err != nil {
			r.handleCleanupError("checkpoint", err)
		}
	}
}

// isDamage selects the errors that a rewrite can fix. A closing broker does not write to a disk that may have
// failed, nor to a directory that is being removed.
func (s *fileScrub) isDamage(err error) bool {
	return errors.Is(err, log.ErrCorrupt) || !s.closing && (log.Unreadable(err) || errors.Is(err, fs.ErrNotExist))
}

// visit is a [log.FileVisitor].
func (s *fileScrub) visit(path string, verify, rewrite func() error) {
	n, damage := s.node, verify()
	if !s.isDamage(damage) || n.failed.Load() {
		return
	}
	if n.cfg.DisableSelfHealing {
		s.damage = cmp.Or(s.damage, fmt.Sprintf("%s: %v; self-healing is disabled", path, damage))
		return
	}
	switch err := cmp.Or(rewrite(), verify()); {
	case err == nil:
		n.logger.Warn("metadata file found damaged and rewritten", "broker", n.self, "file", path, "error", damage)
	case errors.Is(err, log.ErrFailed):
		n.stopOnDiskFailure(err)
	default:
		s.damage = cmp.Or(s.damage, fmt.Sprintf("%s: %v; the rewrite failed: %v", path, damage, err))
	}
}

// report publishes the result of the pass, and logs new damage.
func (s *fileScrub) report() {
	if previous, _ := s.node.fileDamage.Swap(s.damage).(string); previous == "" && s.damage != "" {
		s.node.logger.Error("metadata file damaged; the broker may not start again", "broker", s.node.self, "error", s.damage)
	}
}
