// Package volumecheck finds the problems of swarm volumes for "skep status": data that no task can use, and copies and
// backups that would not bring it back.
package volumecheck

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// copyGrace is how long a standby copy may be missing from a new volume, or later than three syncs.
const copyGrace = time.Minute

// Problems returns those of the swarm volumes. It checks nothing without a leader: the nodes' states are then unknown.
func Problems(f problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	if f.Stale {
		return nil
	}
	for i := range f.Volumes {
		v := &f.Volumes[i]
		if p := unusable(f, v); p != nil {
			p.Blocks = true
			all = append(all, *p)
		} else if v.HomeUp && !v.Removing {
			all = slices.Concat(all, standbys(f, v), backups(f, v))
		}
		if v.Doubt == object.DoubtEarlier && v.Error == "" && v.HomeUp {
			all = append(all, problems.New(problems.VolumeBesideEarlier, v.Name).WithHint(promoteHint(v)).
				WithDetails(fmt.Sprintf("to continue with the current data: skep volume promote %s --node %s", v.Name, api.ShellWord(v.Home))))
		}
		if v.Deposed != "" {
			all = append(all, twoWriters(v))
		}
		if v.MoveError != "" && v.Move == nil && !v.Removing {
			all = append(all, unmovable(f, v))
		}
		all = slices.Concat(all, missingTarget(v), failovers(f, v))
	}
	if len(f.Volumes) > 0 {
		found, _ := unprotected(s, f.Now)
		all = append(all, found...)
	}
	return all
}

// unusable returns why no task can mount a volume until somebody acts, or nil.
func unusable(f problems.Facts, v *api.Volume) *problems.Problem {
	var p problems.Problem
	// A home that is only away may still run its tasks. The node's own problem says what to do.
	down := v.Home != "" && !v.HomeUp && !v.HomeAway && !restarts(f, v)
	switch {
	case v.Removing && (v.Error != "" || down):
		return new(problems.New(problems.VolumeNotRemoved, v.Name).WithReason(v.Error).
			WithDetails("the volume disappears once " + v.Home + " has deleted its data").
			WithHint("skep node ls"))
	case v.Removing, v.Move != nil && v.Move.Restore:
		return nil
	case v.Rival != "":
		p = problems.New(problems.VolumeRival, v.Name, v.Home, v.Rival)
		p.Details = []string{"'skep volume ls --all' shows the data on both nodes; choose one with --node, and the other is kept"}
		p.Hint = promoteHint(v)
	case v.Error != "" && (v.Home == "" || v.Doubt == object.DoubtEarlier):
		p = problems.New(problems.VolumeHasEarlier, v.Name, v.Error).WithHint(promoteHint(v))
		p.Details = []string{fmt.Sprintf("to start without that data, and keep it: skep volume promote %s --empty", v.Name)}
	case down && departed(f, v.HomeID):
		p = problems.New(problems.VolumeHomeLost, v.Name)
		p.Details = []string{"if you no longer need the volume, remove its services and run: skep volume rm " + v.Name}
		offerOtherData(f, v, &p)
	case down:
		p = problems.New(problems.VolumeHomeDown, v.Name, v.Home)
		p.Details = append(outlook(v), ifItReturns(f, v))
		offerOtherData(f, v, &p)
	case v.Doubt == object.DoubtBehind, v.Doubt == object.DoubtBackup:
		p = problems.New(problems.VolumeBehind, v.Name, v.Home, v.Error).WithHint(wayBack(v))
		p.Details = []string{
			"nothing is overwritten meanwhile, and 'skep volume ls --all' shows all copies of the volume",
			fmt.Sprintf("to continue with the data on %s anyway: skep volume promote %s --node %s", v.Home, v.Name, api.ShellWord(v.Home)),
		}
	case v.Doubt == object.DoubtEmptied:
		p = problems.New(problems.VolumeEmptied, v.Name, v.Error).WithHint(promoteHint(v)).WithDetails(onPurpose(v)...)
	case v.Error != "":
		p = problems.New(problems.VolumeUnusable, v.Name, v.Home, v.Error)
		p.Details = []string{
			"if its data is on a disk that is not mounted, mount that, and nothing is lost",
			fmt.Sprintf("if the node has the data as a local volume: skep volume adopt %s --node %s", v.Name, api.ShellWord(v.Home)),
		}
		if hasFailedVolumes(f, v.HomeID) {
			p.Details = append(outlook(v), "nothing is lost if that disk works again")
		}
		offerOtherData(f, v, &p)
	default:
		return nil
	}
	if len(v.Users) > 0 {
		p.Details = append(p.Details, "tasks waiting for the volume: "+strings.Join(v.Users, ", "))
	}
	return &p
}

// ifItReturns says what becomes of the data on a home that is down.
func ifItReturns(f problems.Facts, v *api.Volume) string {
	hasLeft := slices.ContainsFunc(f.Nodes, func(n swarm.Node) bool {
		return n.ID == v.HomeID && object.NodeReasonOf(n.Status) == object.NodeLeft
	})
	// A node on the OS image also says that it leaves when it shuts down, but is in maintenance then.
	if hasLeft && !v.Restarting {
		return v.Home + " has left the swarm; the data is still on its disk, and is used again only if that machine joins again"
	}
	return "nothing is lost if " + v.Home + " comes back"
}

func promoteHint(v *api.Volume) string {
	return fmt.Sprintf("skep volume promote %s  # proposes the newest data, asks for confirmation, and keeps the replaced data", v.Name)
}

func restoreHint(v *api.Volume) string {
	return fmt.Sprintf("skep volume restore %s  # shows the backup's age, asks for confirmation, and keeps the replaced data", v.Name)
}

// wayBack returns the hint for a home that lacks data. That is on another node, or only in a backup.
func wayBack(v *api.Volume) string {
	if v.Doubt == object.DoubtBackup {
		return restoreHint(v)
	}
	return promoteHint(v)
}

// onPurpose says how to agree with the loss of a volume's files.
func onPurpose(v *api.Volume) []string {
	return []string{
		fmt.Sprintf("if the files were deleted on purpose: skep volume promote %s --node %s", v.Name, api.ShellWord(v.Home)),
		fmt.Sprintf("if it is usual for this volume to lose its files: skep volume update %s -o shrink=allow", v.Name),
	}
}

func twoWriters(v *api.Volume) problems.Problem {
	return problems.New(problems.VolumeTwoWriters, v.Name, v.Home, v.Deposed).
		WithDetails("if that machine still runs, switch it off: clients that reach it read old data, and their writes do not reach the volume, but are kept separately",
			"this warning clears when the node connects again, or is removed from the swarm").
		WithHint("skep node inspect --pretty " + api.ShellWord(v.Deposed))
}

func departed(f problems.Facts, node string) bool {
	return len(f.Nodes) > 0 && !slices.ContainsFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == node })
}

func unmovable(f problems.Facts, v *api.Volume) problems.Problem {
	drained := slices.ContainsFunc(f.Nodes, func(n swarm.Node) bool {
		return n.ID == v.HomeID && n.Spec.Availability == swarm.NodeAvailabilityDrain
	})
	switch {
	case v.Home == "":
		return problems.New(problems.VolumeNotRestored, v.Name, v.MoveError).WithHint("skep volume ls")
	case drained && !v.Restarting:
		return problems.New(problems.VolumeBlocksDrain, v.Name, v.Home, v.MoveError).
			WithDetails("its data and its tasks are still there; the volume moves once the cause is fixed").
			WithHint(fmt.Sprintf("skep node update --availability active %s  # ends the drain", api.ShellWord(v.Home)))
	}
	if !v.HomeUp {
		return problems.New(problems.VolumeMoveFailed, v.Name, v.MoveError).WithDetails("repeat the command once the cause is fixed").WithHint("skep volume ls")
	}
	return problems.New(problems.VolumeMoveFailed, v.Name, v.MoveError).
		WithDetails("the data on " + v.Home + " is unchanged; repeat the command once the cause is fixed").
		WithHint(fmt.Sprintf("skep volume move %s %s  # leaves the volume where it is, and clears this warning", v.Name, api.ShellWord(v.Home)))
}

// standbys finds standby copies that are missing, old or failing. A first sync that is under way is no problem.
func standbys(f problems.Facts, v *api.Volume) []problems.Problem {
	if i := slices.IndexFunc(v.Copies, func(c api.VolumeCopy) bool { return c.Shrinks && !c.Taken.IsZero() }); i >= 0 {
		c := v.Copies[i]
		return []problems.Problem{problems.New(problems.VolumeShrinks, v.Name, "on "+v.Home, "its copy on "+c.Node).WithHint(promoteHint(v)).
			WithDetails("that copy is " + api.Age(f.Now, c.Taken) + " old, and is not synced until you choose which data to keep").
			WithDetails(onPurpose(v)...)}
	}
	if v.Standbys == 0 || v.Move != nil || v.Origin != "" {
		return nil
	}
	good, details := 0, []string(nil)
	for _, c := range v.Copies {
		switch why := faultOf(f, v, c); {
		case !c.Standby:
		case why == "":
			good++
		default:
			details = append(details, strings.TrimSuffix("the copy on "+c.Node+" "+why+": "+c.Error, ": "))
		}
	}
	if good >= v.Standbys || len(details) == 0 && f.Now.Sub(v.Created) < copyGrace {
		return nil
	}
	if good+len(details) < v.Standbys {
		details = append(details, "a copy needs another node that is ready and active, has enough disk space, and meets the constraints of the volume's services")
	}
	return []problems.Problem{problems.New(problems.VolumeLacksCopies, v.Name, good, v.Standbys).WithDetails(details...).WithHint("skep volume ls; skep node ls")}
}

func faultOf(f problems.Facts, v *api.Volume, c api.VolumeCopy) string {
	switch {
	case !c.Up:
		return "cannot be used, because that node is down"
	case c.Taken.IsZero() && c.Error != "":
		return "is incomplete"
	case c.Error != "", !c.Taken.IsZero() && f.Now.Sub(c.Taken) > 3*v.Every+copyGrace:
		return "is " + api.Age(f.Now, c.Taken) + " old"
	}
	return ""
}

// hasFailedVolumes reports whether a node has said that a disk with volumes has failed.
func hasFailedVolumes(f problems.Facts, node string) bool {
	return slices.ContainsFunc(f.Nodes, func(n swarm.Node) bool {
		return n.ID == node && n.Description.Engine.Labels[labelspec.FailedVolumes] != ""
	})
}
