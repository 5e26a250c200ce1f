package control

import "github.com/samsalog/samsa/partition"

// sendAdminRequest sends a random admin request.
func (w *randomCluster) sendAdminRequest() {
	var all []partition.ID
	for id := range w.table.All() {
		all = append(all, id)
	}
	if len(all) == 0 {
		return
	}
	id := all[w.rng.IntN(len(all))]
	topic, _ := w.table.TopicByID(id.Topic)
	s := w.state(id)
	switch w.rng.IntN(12) {
	case 0:
		w.send(w.newInput(partition.DeleteTopicRequest{Name: topic.Config.Name}))
	case 1:
		w.send(w.newInput(partition.AddPartitionsRequest{Topic: id.Topic, Total: len(topic.Partitions) + w.rng.IntN(2)}))
	case 2, 3:
		cfg := partition.TopicConfig{MinISR: 1 + w.rng.IntN(3), Retention: -1}
		w.send(w.newInput(partition.AlterTopicRequest{Topic: id.Topic, Config: cfg}))
	case 4, 5, 6:
		// Keep the number of replicas, because the offsets topic must end up with three.
		to := ids(1, 2, 3, 4)
		w.rng.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
		w.send(w.newInput(partition.ReassignRequest{ID: id, Replicas: to[:max(1, min(len(s.Replicas), 3))]}))
	case 7:
		w.send(w.newInput(partition.ReassignRequest{ID: id}))
	case 8, 9, 10:
		to := partition.BrokerID(w.rng.IntN(5))
		w.send(w.newInput(partition.TransferRequest{ID: id, To: to}))
	case 11:
		if s.Leader == partition.NoBroker {
			w.send(w.newInput(partition.ElectRequest{ID: id, To: partition.BrokerID(w.rng.IntN(5))}))
		}
	}
}
