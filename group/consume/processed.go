package consume

// Processed returns the position after the processed records of each assigned partition that has a
// position. It includes any directly following offsets that have turned out to have no record.
func (c *Consumer) Processed() []Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	var positions []Position
	for _, p := range c.partitions {
		if at := p.progress.processed; p.hasPosition && at.offset >= 0 {
			positions = append(positions, Position{Place: p.name, Offset: at.offset, Epoch: at.epoch})
		}
	}
	return positions
}
