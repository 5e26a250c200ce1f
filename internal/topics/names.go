package topics

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// A Role is the purpose of a topic. The owner of a topic is the group of handlers, or the outbox, for
// which Samsa has created it.
type Role uint8

// The roles, and the names of their topics. HASH stands for 16 hexadecimal digits.
const (
	Application Role = iota // has no owner
	DeadLetters             // GROUP.dead
	Requeue                 // GROUP.again
	Forward                 // GROUP.again-HASH
	Wait                    // GROUP.wait-HASH
	Receipts                // OUTBOX.outbox-receipts
)

// OfHandlers reports whether the owner of a topic with this role is a group of handlers.
func (r Role) OfHandlers() bool { return r != Application && r != Receipts }

const (
	deadLetterSuffix = ".dead"
	requeueSuffix    = ".again"
	waitSuffix       = ".wait"
	receiptSuffix    = ".outbox-receipts"
	hashBytes        = 8
)

// DeadLetterTopic returns the name of the topic that holds the dead letters of a group.
func DeadLetterTopic(group string) string { return group + deadLetterSuffix }

// RequeueTopic returns the name of the topic that receives the requeued dead letters of a group.
func RequeueTopic(group string) string { return group + requeueSuffix }

// ForwardTopic returns the name of the topic that receives the requeued dead letters of a source topic
// when the member that reads the [RequeueTopic] does not handle that source.
func ForwardTopic(group, source string) string { return RequeueTopic(group) + hashSuffix(source) }

// WaitTopic returns the name of the topic in which the handlers of a group keep the waiting records
// of a source topic.
func WaitTopic(group, source string) string {
	suffix := waitSuffix + hashSuffix(group+"/"+source)
	return group[:min(len(group), maxNameBytes-len(suffix))] + suffix
}

// ReceiptTopic returns the name of the topic in which an outbox lists the rows that it has published.
func ReceiptTopic(outbox string) string { return outbox + receiptSuffix }

// hashSuffix bounds the length of a name, and avoids collisions with the application's topics.
func hashSuffix(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("-%x", sum[:hashBytes])
}

// ParseName is the inverse of the functions above. The owner of a wait topic is shortened if its name
// is very long. An application may use such a name too, so call [Classify] unless the owner is known.
func ParseName(name string) (owner string, role Role) {
	dot := strings.LastIndexByte(name, '.')
	if dot <= 0 {
		return "", Application
	}
	owner, suffix := name[:dot], name[dot:]
	kind, hash, _ := strings.Cut(suffix, "-")
	hashed := len(hash) == 2*hashBytes && strings.Trim(hash, "0123456789abcdef") == ""
	switch {
	case suffix == deadLetterSuffix:
		return owner, DeadLetters
	case suffix == requeueSuffix:
		return owner, Requeue
	case suffix == receiptSuffix:
		return owner, Receipts
	case hashed && kind == requeueSuffix:
		return owner, Forward
	case hashed && kind == waitSuffix:
		return owner, Wait
	}
	return "", Application
}

// WaitTopicGroup is [ParseName] for wait topics only. Released versions of package remote use it.
func WaitTopicGroup(name string) (group string, ok bool) {
	group, role := ParseName(name)
	return group, role == Wait
}
