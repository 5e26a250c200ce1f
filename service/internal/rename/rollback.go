package rename

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"

	"github.com/samsalog/samsa/partition/topics"
)

// programHeader has the import path of the main package that has renamed a group.
const programHeader = "samsa-renamed-by"

// ErrNameReserved means that another program has renamed the handlers' group.
var ErrNameReserved = errors.New("the name is reserved for a rollback")

var program = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Path
	}
	return ""
})

// checkRollback fails unless the handlers may be an earlier build of the program that has renamed their group.
// If another service took that program's progress, each of the two would miss records.
func (h Handlers) checkRollback(holder, renamedBy string) error {
	if renamedBy == "" || renamedBy == program() {
		return nil
	}
	return fmt.Errorf("%w of program %.100q; choose another name, or delete topic %q to start afresh; if this is its rollback, set FormerGroup to %q",
		ErrNameReserved, renamedBy, topics.DeadLetterTopic(h.Group), holder)
}
