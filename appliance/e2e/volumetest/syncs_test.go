package volumetest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"skep/appliance/e2e/nodetest"
)

// observedSyncs is what an observer outside the nodes has seen of a volume's syncs.
type observedSyncs struct {
	// copied counts the new copies, and failed the freezes that lasted until max_pause.
	copied, failed int
	freezes        []time.Duration
}

func (r observedSyncs) longestFreeze() time.Duration { return slices.Max(append(r.freezes, 0)) }

// watchSyncs watches the task of a service for a number of syncs of its volume. If syncs cease, it returns fewer.
func (r *rig) watchSyncs(volume, service string, count int) (seen observedSyncs) {
	r.tb.Helper()
	const nearMaxPause, patience = 9500 * time.Millisecond, 15 * time.Minute // a first copy is a sync, too
	// A freeze that does not take at once is tried again after a brief thaw, and counts as one.
	const poll, briefThaw = 2 * time.Millisecond, 30 * time.Millisecond
	home := r.node(r.volumes()[volume].Home)
	task := r.task(home, service)
	var since, until time.Time
	var failed atomic.Int64
	var blind error
	stop := repeat(r.tb, poll, func(context.Context) {
		switch frozen, err := home.Frozen(task); {
		case err != nil:
			blind = err
		case frozen:
			until = time.Now()
			since = cmp.Or(since, until)
		case !since.IsZero() && time.Since(until) > briefThaw:
			length := until.Sub(since) + poll
			seen.freezes = append(seen.freezes, length.Round(time.Millisecond))
			if length > nearMaxPause {
				failed.Add(1)
			}
			since = time.Time{}
		}
	})
	for last := time.Now(); seen.copied+int(failed.Load()) < count && time.Since(last) < patience+*every; time.Sleep(250 * time.Millisecond) {
		if v := r.volumes()[volume]; v.Newest() != nil && v.Newest().Taken.After(last) {
			last = v.Newest().Taken
			seen.copied++
		}
	}
	stop()
	must(r.tb, blind)
	seen.failed = int(failed.Load())
	r.tb.Logf("%s: %d copies, freezes %v; %+v", volume, seen.copied, seen.freezes, r.volumes()[volume].Copies)
	return seen
}

// task returns the ID of a service's container on a node.
func (r *rig) task(n *nodetest.Node, service string) string {
	r.tb.Helper()
	id := strings.TrimSpace(n.CLI(r.tb, r.Docker).Run("ps", "-q", "--no-trunc", "-f", "name="+service))
	if id == "" {
		r.tb.Fatalf("%s does not run on %s", service, n.Name)
	}
	return id
}

// traffic returns the kernel's counters of bytes for some machines, by role and counter. Those of the disk and
// the network include the tasks. The read calls are those of the node's process, from files and sockets.
func (r *rig) traffic(roles map[string]*nodetest.Node) map[string]uint64 {
	r.tb.Helper()
	all := map[string]uint64{}
	for role, n := range roles {
		process, err := procfs.NewProc(n.PID())
		must(r.tb, err)
		calls, err := process.IO()
		must(r.tb, err)
		cards, err := process.NetDev()
		must(r.tb, err)
		read, written := n.DiskTraffic(r.tb)
		maps.Copy(all, map[string]uint64{
			role + "-disk-read": read, role + "-disk-written": written, role + "-read-calls": calls.RChar, role + "-sent": cards["eth0"].TxBytes,
		})
	}
	return all
}
