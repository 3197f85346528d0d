package volumecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
)

// A volume with the option failover moves to a standby copy by itself when the node with its data, its home, is lost.
// The copy lags behind, so the last writes are missing afterwards. The checks in this file tell the user about such a
// loss, and warn if a volume could not fail over.

const (
	// readyGrace is how long a volume may be unable to fail over before that is a problem. It is normal for a while
	// after a move, a deploy or a slow update of the copy.
	readyGrace = 5 * time.Minute
	// failoverNotice is how long a failover is reported.
	failoverNotice = 24 * time.Hour
)

// failovers reports the loss in a recent failover of v, and a volume that would not fail over if its home were lost now.
func failovers(f problems.Facts, v *api.Volume) (all []problems.Problem) {
	if last := v.LastFailover; last != nil && !last.LostFrom.Equal(last.LostUntil) && f.Now.Sub(last.At) < failoverNotice {
		// The swarm cannot tell a dead home from a disconnected one, which accepts writes until its lease ends.
		until := slices.MaxFunc([]time.Time{last.LostUntil, last.Fenced}, time.Time.Compare)
		all = append(all, problems.New(problems.VolumeFailedOver, v.Name, last.From, timestamp(last.LostFrom), timestamp(until)).
			WithPart(timestamp(last.At)).WithSince(last.At).
			WithDetails(fmt.Sprintf("%s was last heard from at %s, and accepted later writes only if it was disconnected and kept running", last.From, timestamp(last.LostUntil)),
				"if that node comes back, its data, which includes the missing writes, is kept as a local volume until you promote or discard it; the volume does not move back").
			WithHint("skep volume ls --all"))
	}
	status := v.Failover
	switch {
	case status == nil || !v.HomeUp || v.Restarting:
	case len(status.Uncopied) > 0:
		// That does not pass by itself, so it gets no grace. Only the volume that asks for a failover reports it.
		if strings.TrimSpace(cmp.Or(v.Options["failover"], v.Defaults["failover"])) == "auto" {
			all = append(all, problems.New(problems.VolumeCannotFailOver, v.Name, "volume "+status.Uncopied[0]+" of the same tasks has copies: 1").WithSince(status.NotReadySince).
				WithDetails("if its home node is lost now, its tasks wait until you run 'skep volume promote "+v.Name+"'").
				WithHint(api.CopyHint(status.Uncopied)+"  # keeps a standby copy of that data, too"))
		}
	case status.NotReady != "" && f.Now.Sub(status.NotReadySince) > readyGrace:
		// The problem starts when the grace ends. NotReadySince itself may be before the cause: for one that only a user
		// can remove, the leader skips the grace by setting that time back.
		all = append(all, problems.New(problems.VolumeCannotFailOver, v.Name, status.NotReady).WithSince(status.NotReadySince.Add(readyGrace)).
			WithDetails("if its home node is lost now, its tasks wait until you run 'skep volume promote'").
			WithHint("skep volume ls; skep node ls"))
	}
	return all
}

// outlook says whether a volume whose home is down or has a failed disk fails over by itself.
func outlook(v *api.Volume) []string {
	switch {
	case v.Failover == nil:
		return nil
	case v.Failover.NotReady != "":
		return []string{"the volume will not fail over automatically: " + v.Failover.NotReady}
	case v.Failover.After > 0:
		return []string{fmt.Sprintf("the volume fails over automatically once it has waited %s for %s", v.Failover.After, v.Home)}
	default:
		return []string{"the volume fails over automatically within a minute, unless " + v.Home + " comes back"}
	}
}

func timestamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
