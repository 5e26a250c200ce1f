package differential

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file holds everything that the comparison overlooks. Besides the fields below, that is the order
// of keyed arrays, and the difference between a null and an empty array.
var (
	// droppedFields hold prose, or depend on the machine.
	droppedFields = []string{"ErrorMessage", "AcknowledgeErrorMessage", "Documentation", "UnknownTags", "TotalBytes", "UsableBytes"}

	// opaqueFields are only compared for whether they are set.
	opaqueFields = []string{"Host", "Port", "ClientHost", "ClusterID", "Dir", "HeartbeatIntervalMillis", "FinalizedFeaturesEpoch", "SASLAuthBytes"}

	// brokerFields hold broker IDs, which depend on placement. See client.withBrokerIDs.
	brokerFields = []string{
		"NodeID", "ControllerID", "Leader", "LeaderID", "PreferredReadReplica",
		"Replicas", "ISR", "OfflineReplicas", "AddingReplicas", "RemovingReplicas", "EligibleLeaderReplicas", "LastKnownELR",
	}

	// keyFields identify the elements of an array. The first one that an element has, and that is set, is
	// its key. Other elements are identified by their index.
	keyFields = []string{"Topic", "TopicID", "Group", "GroupID", "Partition", "MemberID", "InstanceID", "ResourceName", "Name", "Key", "NodeID", "ApiKey", "User", "TransactionalID", "Principal"}
)

// aliases maps the IDs that brokers generate to names that are the same in every run.
type aliases map[any]string

type (
	memberID       string
	producerID     int64
	fetchSessionID int32
)

// learn names the IDs that resp introduces: a topic ID after its topic, and others after the client.
func (a aliases) learn(clientID string, req kmsg.Request, resp kmsg.Response) {
	forEachStruct(reflect.ValueOf(resp), func(v reflect.Value) {
		id, topic := v.FieldByName("TopicID"), reflect.Indirect(v.FieldByName("Topic"))
		if id.IsValid() && !id.IsZero() && topic.IsValid() && !topic.IsZero() {
			a.add(id.Interface(), "id:"+topic.String())
		}
	})
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse, *kmsg.ConsumerGroupHeartbeatResponse:
		if id := firstField[string](resp, "MemberID"); id != "" && id != firstField[string](req, "MemberID") {
			a.add(memberID(id), "member:"+clientID)
		}
	case *kmsg.InitProducerIDResponse:
		if resp.ErrorCode == 0 {
			a.add(producerID(resp.ProducerID), "producer:"+clientID)
		}
	case *kmsg.FetchResponse:
		if resp.SessionID != 0 {
			a.add(fetchSessionID(resp.SessionID), "session:"+clientID)
		}
	}
}

// add gives a new ID the alias name, or name#2, name#3 and so on if that is taken.
func (a aliases) add(id any, name string) {
	if a[id] != "" {
		return
	}
	n := 1
	for _, alias := range a {
		if base, _, _ := strings.Cut(alias, "#"); base == name {
			n++
		}
	}
	a[id] = numbered(name, n)
}

func numbered(name string, n int) string {
	if n == 1 {
		return name
	}
	return fmt.Sprint(name, "#", n)
}

// A normalizer converts one event to a step.
type normalizer struct {
	*session
	event     *event
	requested []string // the topics and groups that the request names
}

func (s *session) normalize(e *event) step {
	n := normalizer{session: s, event: e}
	out := step{title: e.title}
	if e.req != nil {
		for _, name := range []string{"Topic", "Group"} {
			n.requested = append(n.requested, allFields[string](e.req, name)...)
		}
		for _, name := range []string{"Groups", "TopicNames"} {
			n.requested = append(n.requested, slices.Concat(allFields[[]string](e.req, name)...)...)
		}
		verbatim := normalizer{session: s, event: &event{showBrokerIDs: true}}
		out.request = strings.Join(verbatim.inlineFields(reflect.ValueOf(e.req).Elem()), " ")
	}
	if e.resp == nil {
		out.objects = []object{{".", []field{{"Outcome", n.text(e.outcome)}}}}
	} else if fetch, ok := e.resp.(*kmsg.ShareFetchResponse); ok {
		out.objects = n.objects("", reflect.ValueOf(withAcquiredValues(fetch)).Elem(), "")
	} else {
		out.objects = n.objects("", reflect.ValueOf(e.resp).Elem(), "")
	}
	return out
}

// withAcquiredValues returns a copy of resp whose record bytes are replaced with the offsets and values of
// the acquired records. A broker may send further records, which a consumer skips.
func withAcquiredValues(resp *kmsg.ShareFetchResponse) *kmsg.ShareFetchResponse {
	resp = cloneResponse(resp).(*kmsg.ShareFetchResponse)
	for _, topic := range resp.Topics {
		for i, p := range topic.Partitions {
			batches, ok := decodeBatches(p.Records)
			if !ok {
				continue
			}
			var values []string
			for _, b := range batches {
				for _, r := range b.Records {
					offset := b.FirstOffset + int64(r.OffsetDelta)
					isAcquired := slices.ContainsFunc(p.AcquiredRecords, func(a acquiredRange) bool { return a.FirstOffset <= offset && offset <= a.LastOffset })
					if isAcquired && b.Attributes&controlAttribute == 0 {
						values = append(values, fmt.Sprint(offset, ":", deref(r.Value)))
					}
				}
			}
			topic.Partitions[i].Records = []byte(strings.Join(values, " "))
		}
	}
	return resp
}

// objects flattens the struct v and the structs in it. It omits the field that is v's key.
func (n normalizer) objects(path string, v reflect.Value, keyField string) []object {
	all := []object{{path: cmp.Or(path, ".")}}
	forEachSetField(v, func(name string, f reflect.Value) {
		switch {
		case name == keyField:
		case f.Kind() == reflect.Struct:
			all = append(all, n.objects(path+"."+name, f, "")...)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			all = append(all, n.elements(path+"."+name, f)...)
		default:
			all[0].fields = append(all[0].fields, field{name, n.value(name, f)})
		}
	})
	return all
}

// elements flattens an array of structs, sorted by key. Elements with equal keys keep their order.
func (n normalizer) elements(path string, array reflect.Value) []object {
	type element struct {
		key, keyField string
		value         reflect.Value
	}
	var elements []element
	for i := range array.Len() {
		e := element{key: strconv.Itoa(i), value: array.Index(i)}
		for _, name := range keyFields {
			if f := reflect.Indirect(e.value.FieldByName(name)); f.IsValid() && f.Kind() != reflect.Slice && (f.CanInt() || !f.IsZero()) {
				e.key, e.keyField = n.value(name, f), name
				break
			} else if f.Kind() == reflect.String {
				e.key = "0" // an empty name does not depend on its position either
			}
		}
		if !n.isForeign(e.value) {
			elements = append(elements, e)
		}
	}
	if strings.HasSuffix(path, ".Brokers") && !n.opts.threeBrokers {
		elements = elements[:min(len(elements), 1)] // Kafka has one broker, and Samsa has three
	}
	slices.SortStableFunc(elements, func(a, b element) int { return strings.Compare(padNumber(a.key), padNumber(b.key)) })
	var all []object
	seen := make(map[string]int)
	for _, e := range elements {
		seen[e.key]++
		all = append(all, n.objects(path+"["+numbered(e.key, seen[e.key])+"]", e.value, e.keyField)...)
	}
	return all
}

func padNumber(key string) string {
	if _, err := strconv.Atoi(key); err == nil {
		return fmt.Sprintf("%12s", key)
	}
	return key
}

// isForeign reports whether v is a topic, group or transactional ID that is not the scenario's, in a list of all of them.
func (n normalizer) isForeign(v reflect.Value) bool {
	for _, name := range []string{"Topic", "Group", "TransactionalID"} {
		if f := reflect.Indirect(v.FieldByName(name)); f.IsValid() && (name == "Group" || !f.IsZero()) {
			return !strings.Contains(f.String(), n.prefix) && !slices.Contains(n.requested, f.String())
		}
	}
	return false
}

// forEachSetField calls fn for the fields of v that are compared and differ from kmsg's default. It
// follows pointers, and decodes the byte fields whose format is known.
func forEachSetField(v reflect.Value, fn func(name string, f reflect.Value)) {
	defaults := reflect.New(v.Type())
	if d, ok := defaults.Interface().(interface{ Default() }); ok {
		d.Default()
	}
	_, isMessage := defaults.Interface().(interface{ Key() int16 })
	for i := range v.NumField() {
		name, f := v.Type().Field(i).Name, v.Field(i)
		if !f.CanInterface() || slices.Contains(droppedFields, name) || isMessage && name == "Version" ||
			f.Kind() == reflect.Slice && f.Len() == 0 || reflect.DeepEqual(f.Interface(), defaults.Elem().Field(i).Interface()) {
			continue
		}
		if raw, ok := reflect.TypeAssert[[]byte](f); ok && v.Type() != reflect.TypeFor[kmsg.ShareFetchResponseTopicPartition]() { // see withAcquiredValues
			f = reflect.ValueOf(decodeBytes(name, raw))
		}
		fn(name, reflect.Indirect(f))
	}
}

// decodeBytes returns the content of a byte field, or raw if it is not in a known format.
func decodeBytes(name string, raw []byte) any {
	var content interface {
		ReadFrom([]byte) error
		AppendTo([]byte) []byte
	}
	switch name {
	case "RecordBatches", "Records":
		if batches, ok := decodeBatches(raw); ok {
			return batches
		}
	case "ProtocolMetadata", "Metadata":
		content = new(kmsg.ConsumerMemberMetadata)
	case "MemberAssignment":
		content = new(kmsg.ConsumerMemberAssignment)
	}
	if content != nil && content.ReadFrom(raw) == nil && bytes.Equal(content.AppendTo(nil), raw) {
		return content
	}
	return raw
}

// inlineFields formats the fields of a request's struct for a single line.
func (n normalizer) inlineFields(v reflect.Value) (fields []string) {
	forEachSetField(v, func(name string, f reflect.Value) { fields = append(fields, name+"="+n.value(name, f)) })
	return fields
}

// value formats the value of the named field.
func (n normalizer) value(name string, v reflect.Value) string {
	if slices.Contains(opaqueFields, name) && (!v.CanInt() || v.Int() > 0) {
		return "set"
	}
	switch x := v.Interface().(type) {
	case [16]byte:
		return n.text(cmp.Or(n.aliases[x], hex.EncodeToString(x[:])))
	case []byte:
		return n.text(string(x))
	case string:
		if name == "MemberID" || name == "LeaderID" {
			x = cmp.Or(n.aliases[memberID(x)], x)
		}
		return n.text(x)
	case fmt.Stringer:
		return n.text(x.String())
	}
	switch {
	case v.Kind() == reflect.Struct:
		return "{" + strings.Join(n.inlineFields(v), " ") + "}"
	case v.Kind() == reflect.Slice:
		var items []string
		for i := range v.Len() {
			items = append(items, n.value(name, v.Index(i)))
		}
		if n.event.resp != nil && (name == "ISR" || name == "Partitions" || strings.HasPrefix(name, "SubscribedTopic")) { // sets
			slices.SortFunc(items, func(a, b string) int { return strings.Compare(padNumber(a), padNumber(b)) })
		}
		return "[" + strings.Join(items, ",") + "]"
	case v.CanInt():
		return n.number(name, v.Int())
	}
	return fmt.Sprint(v.Interface())
}

func (n normalizer) number(name string, x int64) string {
	plain := strconv.FormatInt(x, 10)
	switch {
	case strings.HasSuffix(name, "ErrorCode") && x != 0:
		if err := kerr.TypedErrorForCode(int16(x)); int64(err.Code) == x {
			return err.Message
		}
	case x > 0 && !n.cluster.isKafka && n.isConsumerEpoch(name):
		return strconv.FormatInt(x+1, 10) // a group's first epoch is 2 in Kafka, and 1 in Samsa
	case x > 0 && n.isShareEpoch(name):
		return "positive" // Kafka also raises the epochs when it has initialized partitions in the background
	case name == "ApiKey":
		return kmsg.NameForKey(int16(x))
	case name == "ProducerID":
		return cmp.Or(n.aliases[producerID(x)], plain)
	case name == "SessionID":
		return cmp.Or(n.aliases[fetchSessionID(x)], plain)
	case slices.Contains(brokerFields, name) && x >= 0 && !n.event.showBrokerIDs:
		return "broker"
	case strings.HasSuffix(name, "Timestamp") || name == "LogAppendTime":
		const fiveYears = 5 * 365 * 24 * 3600 * 1000 // smaller timestamps are constants of the scenario
		if x >= n.started.UnixMilli() && x <= time.Now().UnixMilli() {
			return "now"
		} else if offset := x - n.timestamp(0); offset > -fiveYears && offset < fiveYears {
			return fmt.Sprintf("t0%+d", offset)
		}
	}
	return plain
}

// isConsumerEpoch reports whether the named field of the response is an epoch of the consumer protocol.
func (n normalizer) isConsumerEpoch(name string) bool {
	switch n.event.resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse, *kmsg.ConsumerGroupDescribeResponse:
		return strings.HasSuffix(name, "Epoch")
	}
	return false
}

// isShareEpoch reports whether the named field of the response is an epoch of a share group or its member.
func (n normalizer) isShareEpoch(name string) bool {
	switch n.event.resp.(type) {
	case *kmsg.ShareGroupHeartbeatResponse, *kmsg.ShareGroupDescribeResponse:
		return strings.HasSuffix(name, "Epoch")
	}
	return false
}

var bareText = regexp.MustCompile(`^[\w.:#-]+$`)

// text formats a string without the run's prefix. A long one is abbreviated to its length and checksum.
func (n normalizer) text(s string) string {
	if s = strings.ReplaceAll(s, n.prefix, ""); len(s) > 100 {
		s = fmt.Sprintf("%s... (%d bytes, CRC %08x)", s[:16], len(s), crc32.ChecksumIEEE([]byte(s)))
	}
	if bareText.MatchString(s) && s != "default" {
		return s
	}
	return strconv.Quote(s)
}
