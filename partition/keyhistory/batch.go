package keyhistory

// BatchBytes is the size of a full batch for a topic with KeyHistory, unless the application sets one.
// It is small, because a history reads the whole batch of each record.
const BatchBytes = 32 << 10
