package volumeapi

import (
	"skep/admin/api"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// A volume's data is on one node, its home. If that node is lost, a standby copy on another node must take over. With
// the option failover the leader does that by itself. Two nodes must never write at once, so the home runs its tasks
// under a lease, and stops them when the lease ends. This file only shows that state to users.

// failoverStatus says whether a volume would fail over now, and to which node. It returns nil for a volume without
// the option failover.
func failoverStatus(s *store.Snapshot, usage *volumes.Usage, v *object.Volume) *api.FailoverStatus {
	p := usage.Protection(v)
	if !p.Failover {
		return nil
	}
	out := &api.FailoverStatus{NotReady: v.NoFailover, MaxLoss: p.MaxLoss, After: p.FailoverAfter}
	if out.NotReady != "" {
		out.NotReadySince = instant(v.NoFailoverSince)
		// Only its home can begin a lease, so the reason stays although it may be over.
		if unleased := v.Lease == nil || v.Lease.Ending; unleased && !volumes.Up(s, v.Home) {
			out.NotReady += " (as of when its home node was lost)"
		}
	}
	for _, m := range usage.Group(v) {
		if usage.Uncopied(m) {
			out.Uncopied = append(out.Uncopied, m.Name)
		}
	}
	if v.Lease != nil {
		out.To = volumes.NodeName(s, v.Lease.Standby)
	}
	// The leader has recorded no obstacle, but the volume is ready only once its home holds the lease.
	leaseHeld := v.Lease != nil && v.Lease.Held
	if out.NotReady == "" && !leaseHeld {
		out.NotReady, out.NotReadySince = "its home node does not hold the failover lease yet, which ensures that only one node writes to the volume", v.UpdatedAt
	}
	return out
}

// lastFailover describes a volume's last failover, or returns nil. The writes between the snapshot of the promoted
// copy and the last contact with the former home are missing from the volume.
func lastFailover(s *store.Snapshot, v *object.Volume) *api.Failover {
	f := v.FailedOver
	if f == nil {
		return nil
	}
	return &api.Failover{At: instant(f.At), From: volumes.NodeName(s, f.From), LostFrom: instant(f.Taken), LostUntil: instant(f.Heard), Fenced: instant(f.Fenced)}
}

// withReadiness extends the states "ready", "failed" and "home down" of a volume by whether it would fail over. f may be nil.
func withReadiness(state string, f *api.FailoverStatus) string {
	takesReadiness := state == "ready" || state == "failed" || state == "home down"
	switch {
	case f == nil || !takesReadiness:
		return state
	case f.NotReady != "":
		return state + ", but cannot fail over: " + f.NotReady
	case state == "ready":
		return "ready to fail over"
	case f.After > 0:
		return state + ", fails over after " + f.After.String()
	default:
		return state + ", about to fail over"
	}
}
