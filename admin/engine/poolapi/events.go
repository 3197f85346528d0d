package poolapi

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/admin/engine/remote"
	"skep/store/object"
	"skep/store/pace"
)

// stream is a reply of values in JSON that several goroutines write to.
type stream struct {
	mu    sync.Mutex
	w     http.ResponseWriter
	begun bool
}

// send begins the reply and sends the values. If the client is gone, the request's context ends.
func (s *stream) send(values ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", "application/json")
		s.w.WriteHeader(http.StatusOK)
	}
	for _, v := range values {
		_ = json.NewEncoder(s.w).Encode(v)
	}
	_ = http.NewResponseController(s.w).Flush()
}

// eventFeed merges the events of all nodes for one client.
type eventFeed struct {
	stream
	self      string // this node, the only source of the swarm's events
	readers   sync.WaitGroup
	following sync.Map // the IDs of the nodes that have a reader
}

// events begins its reply when all nodes listen, so that the client misses nothing that it
// causes afterwards. Nodes that join or come back are followed from then on.
func (p *API) events(w http.ResponseWriter, r *http.Request) error {
	feed := &eventFeed{stream: stream{w: w}, self: p.cfg.Swarm.Info(r.Context()).NodeID}
	defer feed.readers.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	for q := like(r); ; q.query.Del("since") {
		if err := p.follow(ctx, feed, q); err != nil {
			return err
		}
		feed.send()
		if q.query.Get("until") != "" {
			feed.readers.Wait()
			return nil
		}
		if err := pace.Pause(ctx, 2*time.Second); err != nil {
			return err
		}
	}
}

// follow starts a reader for each available node that has none.
func (p *API) follow(ctx context.Context, feed *eventFeed, q request) error {
	nodes, err := p.nodes("")
	nodes = Keep(nodes, func(n *object.Node) bool {
		_, has := feed.following.Load(n.ID)
		return !has
	})
	for _, a := range remote.Each(nodes, func(n *object.Node) (io.ReadCloser, error) { return p.open(ctx, n, q) }) {
		if a.Err == nil {
			feed.following.Store(a.Node.ID, true)
			feed.readers.Go(func() { feed.read(a.Node, a.Value) })
		} else if errdefs.IsInvalidArgument(a.Err) {
			err = a.Err
		}
	}
	return err
}

func (f *eventFeed) read(n *object.Node, body io.ReadCloser) {
	defer f.following.Delete(n.ID)
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxReply)
	for lines.Scan() {
		var m events.Message
		if json.Unmarshal(lines.Bytes(), &m) != nil || m.Scope == "swarm" && n.ID != f.self {
			continue
		}
		if m.Scope != "swarm" {
			if m.Actor.Attributes == nil {
				m.Actor.Attributes = map[string]string{}
			}
			m.Actor.Attributes["node.name"], m.Actor.Attributes["node.id"] = nameOf(n), n.ID
		}
		if line, err := withFields(lines.Bytes(), document{"Actor": m.Actor}); err == nil {
			f.send(json.RawMessage(line))
		}
	}
}
