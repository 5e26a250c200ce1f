package health

import (
	"fmt"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/partition/limits"
)

const (
	// A disk is low on space if less than lowDiskPercent of it is free, unless the free space exceeds
	// both ampleDiskBytes and the size of the broker's logs. The exception spares a small broker on a
	// large disk that other data has filled.
	lowDiskPercent = 15
	ampleDiskBytes = 10 << 30
	// lowDiskBytes applies in addition if the size of the disk is unknown.
	lowDiskBytes = 256 << 20

	slowDiskWait = time.Second
	hungDiskWait = 10 * time.Second

	// A certificate is about to expire in the last fifth of its validity period, when automatic
	// renewal should already have replaced it, but no earlier than this.
	maxCertificateNotice = 30 * 24 * time.Hour
)

func (s *snapshot) evaluateBroker(b Broker) {
	if b.Drained && !b.Voter && b.Replicas == 0 { // nothing depends on it
		return
	}
	if s.isLive(b.ID) || isDiskHung(b) { // a hung disk also gets its broker fenced
		s.evaluateDisk(b)
	}
	if !s.isLive(b.ID) {
		p := Problem{
			Kind: BrokerDown, Broker: b.ID, Message: fmt.Sprintf("Broker %d is down or unreachable.", b.ID),
			Remedy: fmt.Sprintf("Start it. If it is gone for good, run `samsa broker drain %d`.", b.ID),
		}
		if b.Status != nil {
			p.Message = fmt.Sprintf("Broker %d is running, but is not an active member of the cluster%s.", b.ID, formatCause(b.Status.QuorumProblem))
			p.Remedy = "Wait if it is starting or stopping. Otherwise check its log, and that it can reach the other brokers."
		}
		s.add(p)
	}
	if b.Status == nil {
		return
	}
	if s.lacksVote(b.ID) {
		p := Problem{
			Kind: LostVote, Broker: b.ID,
			Message: fmt.Sprintf("Broker %d should vote but has no vote%s.", b.ID, formatCause(b.Status.QuorumProblem)),
			Remedy:  fmt.Sprintf("Stop no other broker until the vote is back. If it does not return by itself, run `samsa voter add %d`.", b.ID),
		}
		if s.Cluster.Controller == 0 {
			p.Remedy = "A vote can return only once there is a controller."
		}
		s.add(p)
	}
	s.evaluateDamage(b)
	s.evaluateMetadataDamage(b)
	s.evaluateCertificate(b)
	s.evaluateLimits(b)
}

// isDiskHung reports whether a broker's disk has stopped responding. The metadata marks such a
// broker as full.
func isDiskHung(b Broker) bool {
	return b.Status != nil && (b.Status.DiskWait >= hungDiskWait || b.Full && b.Status.DiskWait >= slowDiskWait)
}

func (s *snapshot) evaluateDisk(b Broker) {
	const keepLess = "keep fewer records per partition with `samsa topic alter TOPIC -retention-bytes SIZE`. " +
		"Lower SIZE further if that frees too little within a minute: the broker may need space for a copy of the records that stay. " +
		"It does not apply to topics that are only compacted."
	space, remedy := "disk", "Enlarge the disk, delete other files, lower Config.DiskHeadroom (-disk-headroom-bytes) or raise Config.DiskLimit (-disk-bytes) if it is set, or "+keepLess
	if b.Status != nil && b.Status.InMemory {
		space, remedy = "memory", "Raise Config.MemoryLimit (-memory-bytes), or "+keepLess
	}
	switch {
	case isDiskHung(b):
		s.add(Problem{
			Kind: DiskHung, Broker: b.ID, Message: fmt.Sprintf("The disk of broker %d has not responded for %s.", b.ID, formatDuration(b.Status.DiskWait)),
			Remedy: "Check the disk. Restart the broker when it responds again, or replace it.",
		})
	case b.Full || b.Status != nil && isDiskFull(b.Status):
		message := fmt.Sprintf("The %s of broker %d is full, so it rejects records.", space, b.ID)
		switch {
		case b.Status == nil:
		case hasSpaceForHandlers(b.Status):
			message += " Handlers can still finish their backlog, which frees space if their topics delete handled records."
		default:
			message += " Even the output of handlers does not fit. They continue whenever handled records are deleted. If no lag falls for ten minutes, nothing deletes enough records, and you must act."
		}
		s.add(Problem{Kind: DiskFull, Broker: b.ID, Message: message, Remedy: remedy})
	case b.Status != nil && isDiskLow(b.Status):
		s.add(Problem{Kind: DiskLow, Broker: b.ID, Message: fmt.Sprintf("The %s of broker %d has only %s free.", space, b.ID, textfmt.Size(b.Status.DiskFree)), Remedy: remedy})
	}
}

// remedyUnlessDiskFull returns the remedy for a consumer that makes no progress. Restarting one that
// waits for disk space would not help. The brokers must have been evaluated.
func (s *snapshot) remedyUnlessDiskFull(remedy string) string {
	prefix := ""
	for _, p := range s.Problems {
		if p.Kind != DiskFull {
			continue
		}
		if status := s.broker(p.Broker).Status; status == nil || !hasSpaceForHandlers(status) {
			return fmt.Sprintf("It continues by itself once broker %d has space. Free some there if that takes over ten minutes.", p.Broker)
		}
		prefix = fmt.Sprintf("It may be waiting for space on broker %d, and then continues once records are deleted or you free some. Otherwise: ", p.Broker)
	}
	return prefix + remedy
}

// hasSpaceForHandlers reports whether a broker has the space for one of their transactions.
func hasSpaceForHandlers(status *samsa.BrokerStatus) bool {
	const transactionBytes = 1 << 20 // even a small one may have a large record
	kept := limits.KeptFree(math.MaxInt64)
	if status.DiskTotal >= 0 {
		kept = limits.KeptFree(status.DiskTotal)
	}
	return status.DiskFree >= kept+transactionBytes
}

// isDiskFull reports whether a broker would reject the next record, because it has no more than the
// space that it keeps free and that for handlers. The metadata says so only after a rejection.
func isDiskFull(status *samsa.BrokerStatus) bool {
	total := max(status.DiskTotal, 0)
	kept := limits.KeptFree(total)
	return status.DiskFree >= 0 && status.DiskFree <= kept+limits.HandlerSpace(kept, total)
}

func isDiskLow(status *samsa.BrokerStatus) bool {
	var logs int64
	for _, r := range status.Replicas {
		logs += max(r.Bytes, 0)
	}
	free, total := status.DiskFree, status.DiskTotal
	switch {
	case free < 0 || free >= max(ampleDiskBytes, logs):
		return false
	case total < 0:
		return free < max(lowDiskBytes, (free+logs)/100*lowDiskPercent)
	}
	return free < total/100*lowDiskPercent
}

func (s *snapshot) evaluateDamage(b Broker) {
	p := Problem{Kind: Damaged, Broker: b.ID, Remedy: "The broker rebuilds them from the other replicas. Check its disk."}
	for _, r := range b.Status.Replicas {
		state := s.partition(r.TopicPartition)
		if r.Damage == "" || state == nil {
			continue
		}
		p.Partitions = append(p.Partitions, r.TopicPartition)
		if s.isDamagedEverywhere(r.TopicPartition, state) {
			p.Remedy = s.repairRemedy()
		}
	}
	if n := len(p.Partitions); n > 0 {
		p.Message = fmt.Sprintf("Broker %d has %s (%s): %s.", b.ID, textfmt.Plural(n, "damaged replica"), formatPartitions(p.Partitions), s.damage(b.ID, p.Partitions[0]))
		s.add(p)
	}
}

func (s *snapshot) evaluateCertificate(b Broker) {
	notBefore, notAfter := b.Status.CertificateNotBefore, b.Status.CertificateNotAfter
	left := notAfter.Sub(s.Time)
	if notAfter.IsZero() || left > min(notAfter.Sub(notBefore)/5, maxCertificateNotice) {
		return
	}
	when := "expires in " + formatDuration(left) + ","
	if left <= 0 {
		when = "expired"
	}
	s.add(Problem{
		Kind: CertificateExpiring, Broker: b.ID,
		Message: fmt.Sprintf("A certificate in the TLS chain of broker %d %s at %s.", b.ID, when, notAfter.UTC().Format(time.RFC3339)),
		Remedy:  "Renew the broker's certificate, or that of its authority.",
	})
}
