package dispatcher

import (
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/pace"
)

// refusedTime is how long a refused hello keeps a node from being down. An agent tries again after eight seconds at most.
const refusedTime = 30 * time.Second

// checkVersion refuses a node whose hello describes a version that is too old. The stored description does not count,
// because the node may have been upgraded since.
//
// The node's containers keep running, and would run twice if it were down. So it is away for as long as it keeps trying.
func (t *term) checkVersion(node string, d *swarm.NodeDescription, now time.Time) error {
	refusal := object.CheckVersion("this node", d.Engine.EngineVersion)
	if refusal == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// While the node has a session, the hello may come from a copy of it.
	if n, ok := t.cfg.Store.Snapshot().Nodes.Get(node); ok && t.sessions[node] == nil {
		c := t.clocks[node]
		if c == nil {
			c = &clock{until: now}
			t.clocks[node] = c
		}
		if c.refused.IsZero() {
			t.cfg.Logger.Warn("refused a node whose version is too old", "node", node, "hostname", d.Hostname, "version", d.Engine.EngineVersion)
			t.reportLocked(report{node: node, description: d, boot: n.Boot})
		}
		c.heard, c.refused = now, now
		t.markAway(node, c)
		pace.Signal(t.clocksChanged)
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "%v", refusal)
}
