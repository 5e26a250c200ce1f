package kafka

import (
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeGroupConfigs returns the configs of a group, which are read-only and the same for all. As in
// Kafka, the group need not exist.
func (c *conn) describeGroupConfigs(name string) (all []topicconfig.Entry, code int16, text *string) {
	switch {
	case !c.isAuthorized(samsa.OpDescribe, "", name):
		return nil, errcode.GroupAuthorizationFailed, nil
	case name == "":
		code, text = errcode.WithMessage(errcode.InvalidRequest, "the request names no group")
		return nil, code, text
	}
	timeout := strconv.FormatInt(groups.ConsumerSessionTimeout.Milliseconds(), 10)
	return []topicconfig.Entry{{
		Name: "consumer.session.timeout.ms", Value: timeout, Source: kmsg.ConfigSourceDefaultConfig, Type: kmsg.ConfigTypeInt, ReadOnly: true,
		Documentation: "How long a member with group.protocol=consumer stays in the group without a heartbeat.",
		DefaultName:   "group.consumer.session.timeout.ms", DefaultValue: timeout,
	}}, 0, nil
}
