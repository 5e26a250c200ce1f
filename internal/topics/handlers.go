package topics

import "strings"

// HandlerBatchBytes is the MaxBatchBytes with which package service/handle creates a group's topics.
const HandlerBatchBytes = 32 << 20

// BelongsToHandlers reports whether a topic is one that package service/handle keeps for some group.
// The function exists reports whether another topic exists.
//
// Only handlers use the names GROUP.again-HASH and GROUP.wait-HASH. An application may have its own
// "players.dead", so GROUP.dead and GROUP.again count only as a pair, or if the topic has the
// handlers' batch limit. The limit identifies it while the other half is not yet created, or is
// hidden from this client.
func BelongsToHandlers(name string, maxBatchBytes int, exists func(name string) bool) bool {
	dot := strings.LastIndexByte(name, '.')
	if dot <= 0 {
		return false
	}
	group, suffix := name[:dot], name[dot+1:]
	switch suffix {
	case "dead":
		return maxBatchBytes >= HandlerBatchBytes || exists(group+".again")
	case "again":
		return maxBatchBytes >= HandlerBatchBytes || exists(group+".dead")
	}
	kind, hash, _ := strings.Cut(suffix, "-")
	return (kind == "again" || kind == "wait") && len(hash) == 16 && strings.Trim(hash, "0123456789abcdef") == ""
}
