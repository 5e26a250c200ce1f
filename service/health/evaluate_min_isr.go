package health

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

// evaluateMinISR compares the topics of handlers, outboxes and schedulers with the topics that depend on them.
func (s *snapshot) evaluateMinISR() {
	if s.resizing { // it changes one topic after another
		return
	}
	for _, g := range s.Groups {
		var consumed []samsa.TopicConfig
		for _, l := range g.Lags {
			if c, ok := s.topicConfig(l.Topic); ok {
				consumed = append(consumed, c)
			}
		}
		byDirection := make(map[bool][]topics.Mismatch)
		for _, m := range topics.GroupMismatches(g.Name, consumed, s.topicConfig) {
			byDirection[m.TooHigh()] = append(byDirection[m.TooHigh()], m)
		}
		subject := "The handlers of group " + formatGroup(g.Name)
		s.addMismatches(g.Name, subject+" can be stopped by a failure that their sources survive", byDirection[true])
		s.addMismatches(g.Name, subject+" store records less safely than their sources", byDirection[false])
	}
	s.evaluateReceiptsMinISR()
	for _, j := range s.schedulers {
		s.evaluateSchedulerMinISR(j.topic)
	}
}

func (s *snapshot) evaluateSchedulerMinISR(topic string) {
	source, _ := s.topicConfig(topic)
	var found []topics.Mismatch
	for _, name := range []string{topics.JobCommandTopic(topic), topics.JobTableTopic(topic)} {
		c, _ := s.topicConfig(name)
		if m, ok := topics.FindMismatch(c, []samsa.TopicConfig{source}); ok {
			found = append(found, m)
		}
	}
	s.addMismatches("", "The jobs of topic "+topic+" are not replicated like its records", found)
}

// evaluateReceiptsMinISR reports receipts that are stricter than every topic of the application. Only
// the relay knows to which of these it publishes.
func (s *snapshot) evaluateReceiptsMinISR() {
	byRole := make(map[topics.Role][]samsa.TopicConfig)
	for _, t := range s.Topics {
		if _, role := topics.Classify(t.Config, func(name string) bool { return s.topic(name) != nil }); !t.Internal {
			byRole[role] = append(byRole[role], t.Config)
		}
	}
	for _, c := range byRole[topics.Receipts] {
		if m, found := topics.FindMismatch(c, byRole[topics.Application]); found && m.TooHigh() {
			outbox, _ := topics.ParseName(c.Name)
			s.addMismatches("", "The relay of outbox "+outbox+" can be stopped by a failure that its topics survive", []topics.Mismatch{m})
		}
	}
}

func (s *snapshot) addMismatches(group, effect string, mismatches []topics.Mismatch) {
	const maxRemedies = 5 // the next check names the others
	if len(mismatches) == 0 {
		return
	}
	list := formatList(mismatches, func(m topics.Mismatch) string {
		return fmt.Sprintf("%s has MinISR %d instead of %d", m.Topic, m.Have.MinISR, m.Want.MinISR)
	})
	var remedies []string
	for _, m := range mismatches[:min(len(mismatches), maxRemedies)] {
		remedies = append(remedies, m.Remedy())
	}
	p := Problem{Kind: MinISRMismatch, Group: group, Message: effect + ": " + list + ".", Remedy: strings.Join(remedies, " ")}
	if len(mismatches) == 1 {
		p.Topic = mismatches[0].Topic
	}
	s.add(p)
}

func (s *snapshot) topicConfig(name string) (samsa.TopicConfig, bool) {
	if t := s.topic(name); t != nil {
		return t.Config, true
	}
	return samsa.TopicConfig{}, false
}
