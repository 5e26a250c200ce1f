package page

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/samsalog/samsa"
)

// serveValue writes the complete value of one record as an attachment, so that the browser saves it
// instead of rendering it.
func (p *server) serveValue(ctx context.Context, w http.ResponseWriter, q query) {
	n, err1 := strconv.ParseInt(q.Get("partition"), 10, 32)
	off, err2 := strconv.ParseInt(q.Get("offset"), 10, 64)
	if err1 != nil || err2 != nil || n < 0 || off < 0 {
		p.render(w, view{}, inputError("This link is damaged. Begin at the topic again."))
		return
	}
	topic, at := q.Get("topic"), samsa.Offset(off)
	for rec, err := range p.Client.Topic(topic).Partition(samsa.PartitionID(n)).Range(ctx, at, at+1) {
		if err != nil {
			p.render(w, view{}, err)
			return
		}
		h := w.Header()
		h.Set("Content-Type", "application/octet-stream")
		h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s-%d-%d.bin"`, topic, n, off))
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		_, _ = w.Write(rec.Value) // the client may have disconnected
		return
	}
	p.render(w, view{}, fmt.Errorf("record %s/%d@%d is not there: %w", topic, n, off, samsa.ErrOutOfRange))
}
