package remote

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
)

// connectionOptions returns the options with which another client connects as main does.
//
// [Kafka.Options] cannot be applied to a second client as they are. Some would change the meaning
// of requests, such as kgo.RequiredAcks. Others belong to one client: a metrics hook registers its
// collectors for each new client, and closing a client closes its SASL mechanisms.
func connectionOptions(main *kgo.Client) []kgo.Opt {
	software := main.OptValues(kgo.SoftwareNameAndVersion)
	options := []kgo.Opt{
		kgo.Dialer(main.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))), // includes TLS
		kgo.ClientID(main.OptValue(kgo.ClientID).(string)),
		kgo.SoftwareNameAndVersion(software[0].(string), software[1].(string)),
		kgo.MinVersions(main.OptValue(kgo.MinVersions).(*kversion.Versions)),
		kgo.MaxVersions(main.OptValue(kgo.MaxVersions).(*kversion.Versions)),
		kgo.RequestTimeoutOverhead(main.OptValue(kgo.RequestTimeoutOverhead).(time.Duration)),
		kgo.ConnIdleTimeout(main.OptValue(kgo.ConnIdleTimeout).(time.Duration)),
		kgo.BrokerMaxWriteBytes(main.OptValue(kgo.BrokerMaxWriteBytes).(int32)),
		kgo.BrokerMaxReadBytes(main.OptValue(kgo.BrokerMaxReadBytes).(int32)),
		// franz-go validates these two against the limits above. They do not apply to raw requests.
		kgo.ProducerBatchMaxBytes(main.OptValue(kgo.ProducerBatchMaxBytes).(int32)),
		kgo.FetchMaxBytes(main.OptValue(kgo.FetchMaxBytes).(int32)),
		kgo.WithHooks(&connectionHooks{main.OptValue(kgo.WithHooks).([]kgo.Hook)}),
		kgo.DisableClientMetrics(),
	}
	if logger, ok := main.OptValue(kgo.WithLogger).(kgo.Logger); ok {
		options = append(options, kgo.WithLogger(logger))
	}
	for _, m := range main.OptValue(kgo.SASL).([]sasl.Mechanism) {
		options = append(options, kgo.SASL(struct{ sasl.Mechanism }{m})) // hides its Close method
	}
	return options
}

// connectionHooks forwards the events of connections and requests, but not those of the client.
type connectionHooks struct{ hooks []kgo.Hook }

func forEachHook[H any](c *connectionHooks, call func(H)) {
	for _, hook := range c.hooks {
		if h, ok := hook.(H); ok {
			call(h)
		}
	}
}

func (c *connectionHooks) OnBrokerConnect(b kgo.BrokerMetadata, took time.Duration, conn net.Conn, err error) {
	forEachHook(c, func(h kgo.HookBrokerConnect) { h.OnBrokerConnect(b, took, conn, err) })
}

func (c *connectionHooks) OnBrokerDisconnect(b kgo.BrokerMetadata, conn net.Conn) {
	forEachHook(c, func(h kgo.HookBrokerDisconnect) { h.OnBrokerDisconnect(b, conn) })
}

func (c *connectionHooks) OnBrokerWrite(b kgo.BrokerMetadata, key int16, bytes int, waited, took time.Duration, err error) {
	forEachHook(c, func(h kgo.HookBrokerWrite) { h.OnBrokerWrite(b, key, bytes, waited, took, err) })
}

func (c *connectionHooks) OnBrokerRead(b kgo.BrokerMetadata, key int16, bytes int, waited, took time.Duration, err error) {
	forEachHook(c, func(h kgo.HookBrokerRead) { h.OnBrokerRead(b, key, bytes, waited, took, err) })
}

func (c *connectionHooks) OnBrokerE2E(b kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	forEachHook(c, func(h kgo.HookBrokerE2E) { h.OnBrokerE2E(b, key, e2e) })
}

func (c *connectionHooks) OnBrokerThrottle(b kgo.BrokerMetadata, interval time.Duration, afterResponse bool) {
	forEachHook(c, func(h kgo.HookBrokerThrottle) { h.OnBrokerThrottle(b, interval, afterResponse) })
}
