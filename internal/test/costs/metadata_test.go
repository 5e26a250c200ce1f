package costs

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition/delta"
)

// A client's view is immutable, so an update copies the lists that it changes. The broker's work and
// the response do not grow.
const (
	copiesTopicIndex = "the client copies two pointers per topic: 48 kB at 3,000 topics"
	copiesStateList  = "the client copies one pointer per partition of the changed topic"
)

// updateView measures a poll together with the client's work on its response.
func (f *fixture) updateView(view *delta.View) (next *delta.View, isPartial bool) {
	f.measure(samsaKind(protocol.MetadataPoll.Descriptor), func() {
		frame, err := f.asClient.Call(f.t.Context(), "1", protocol.MetadataPoll.RequestFrame(view.Poll(0)))
		f.must(err)
		update, err := protocol.MetadataPoll.DecodeResponse(frame.Head)
		f.must(err)
		isPartial = update.Partial
		next, err = view.Apply(update)
		f.must(err)
	})
	return next, isPartial
}

func pollAfterNewTopic(f *fixture) {
	const name = "new-tenant"
	view, _ := f.updateView(delta.NewView())
	f.must(f.admin.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: name, Partitions: 1}))
	view, isPartial := f.updateView(view)
	_, found := view.Topic(name)
	f.expect(isPartial && found)
	f.must(f.admin.DeleteTopic(f.t.Context(), name))
}

func pollAfterLeaderChange(f *fixture) {
	view, _ := f.updateView(delta.NewView())
	moveLeader(f)
	_, isPartial := f.updateView(view)
	f.expect(isPartial)
}
