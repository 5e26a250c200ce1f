package broker

import (
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/replica/control"
)

// SetLimits sets the limits of the coordinators of broker self. It must be called before [Coordinators.Attach].
func (c *Coordinators) SetLimits(self partition.BrokerID, amounts limits.Amounts) {
	c.self, c.meter = self, limits.NewMeter(amounts, refusalLogger(c.config.Logger))
}

// refusalLogger returns a function that logs one refusal per limit and minute. Most of Kafka's responses
// have no message, so their clients cannot name the setting.
func refusalLogger(logger *slog.Logger) func(limits.Kind, int64) {
	var limiter loglimit.ByKey[limits.Kind]
	return func(k limits.Kind, limit int64) {
		if limiter.Allow(k, time.Minute) {
			logger.Warn("limit reached; request refused", "limit", k.String(), "max", limit, "setting", k.Setting())
		}
	}
}

// updateLimitShare follows the leadership of the offsets topic.
func (c *Coordinators) updateLimitShare() {
	t, _ := c.metadata.Topic(control.OffsetsTopic)
	led, hosted := 0, 0
	for _, s := range t.Partitions {
		if s.Leader == c.self {
			led++
		}
		if slices.Contains(s.Replicas, c.self) {
			hosted++
		}
	}
	c.meter.SetShare(led, hosted)
}

// Limits returns the broker's usage of each limit.
func (s *Server) Limits() []limits.Status {
	load := limits.LoadOf(s.metadataView.Topics()...)
	return s.cfg.Groups.meter.Statuses(load.Used(s.cfg.ID))
}
