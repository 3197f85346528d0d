package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/pki/backup"
	"skep/store/pace"
)

// skep restore --volumes restores each volume from its backup, without asking. That must not replace data which has
// survived on a node and is newer. So the command first waits for the nodes to reconnect, and restores a volume only
// if neither its home (the node that had its data) nor any other node still has it. A volume that had no data needs no
// backup (refill.go).
//
// In a rehearsal, the swarm is restored on one separate node as a test, so there is no surviving data to wait for.

const (
	// homeWait bounds the wait until a restored swarm knows whether a worker is still there.
	homeWait = 2 * time.Minute
	// surveyWait is the time that a home which is up has to report that it lacks the data.
	surveyWait = 10 * time.Second
	// formerWait is the time that former managers have to join again. The restore marks them as down at
	// once, so nothing else waits for them.
	formerWait = 30 * time.Second
)

// RestoreAll restores the volumes of a swarm that has just been restored, one after the other, and returns an
// outcome for each. It skips the volumes whose data has survived on a node.
func RestoreAll(ctx context.Context, docker command.Cli, s backup.Summary) (outcomes []backup.Outcome) {
	c := commands{docker: docker}
	began := time.Now()
	hadOtherManagers := slices.ContainsFunc(s.Managers, func(m backup.Manager) bool { return m.ID != s.Restored.ID })
	if !s.Rehearsal && len(s.Volumes)+len(s.Unprotected) > 0 && hadOtherManagers {
		c.say("Waiting %v for the other former managers, which may have newer data. To bring one back, make it leave the swarm and join again.", formerWait)
		_ = pace.Pause(ctx, formerWait) // the requests that follow fail with ctx
	}
	// These are looked at first, because the leader refills some as soon as the rest of their group is restored.
	var unprotected []backup.Outcome
	lost := map[string]api.Volume{}
	for _, name := range s.Unprotected {
		o := withoutBackups(name)
		switch v, err := c.settled(ctx, name, began); {
		case err != nil:
		case hasData(v):
			o.Back = true
			o.Detail = v.Home + " still has its data"
		case v.Vacant:
			lost[name] = v
		default:
			o.Command = "skep volume promote " + name
		}
		unprotected = append(unprotected, o)
	}
	backups := map[string]string{}
	for _, name := range s.Volumes {
		backups[name] = ""
	}
	for _, name := range s.Volumes {
		o, err := c.bringBack(ctx, name, s.Rehearsal, began, backups)
		if err != nil {
			o = backup.Outcome{Detail: reasonOf(err), Command: "skep volume restore " + name}
		}
		o.Kind = "volume"
		o.Name = name
		o.Failed = !o.Back
		outcomes = append(outcomes, o)
		// After any other error, the target may have a backup with data.
		needsNoBackup := err == nil || apiclient.HasStatus(err, http.StatusNotFound)
		var v api.Volume
		if o.Failed && needsNoBackup && c.get(ctx, path(name, ""), &v) == nil && v.Vacant {
			lost[name] = v
		}
	}
	outcomes = append(outcomes, unprotected...)
	for i, o := range outcomes {
		if v, ok := lost[o.Name]; ok {
			outcomes[i] = c.refill(ctx, v, lost)
		}
	}
	return outcomes
}

func hasData(v api.Volume) bool { return v.HomeUp && v.Error == "" }

func reasonOf(err error) string {
	return strings.TrimPrefix(err.Error(), "Error response from daemon: ")
}

func withoutBackups(name string) backup.Outcome {
	return backup.Outcome{Kind: "volume", Name: name, Detail: "it has no backups; its data can only come from its home node or a standby copy"}
}

// bringBack restores one volume from its backup, unless a node still has data that may be newer. It records the
// backup's ID in backups, which is [api.RestoreRequest.Separately].
func (c commands) bringBack(ctx context.Context, name string, rehearsal bool, began time.Time, backups map[string]string) (backup.Outcome, error) {
	if !rehearsal {
		v, err := c.settled(ctx, name, began)
		switch standby := v.Newest(); {
		case err != nil:
			return backup.Outcome{}, err
		case hasData(v):
			return backup.Outcome{Back: true, Detail: v.Home + " still has its data, so no backup was restored"}, nil
		case standby != nil:
			return backup.Outcome{
				Detail:  standby.Node + " has a copy that may be newer than the backup, so none was restored",
				Command: "skep volume promote " + name,
			}, nil
		}
		// The record is as old as the swarm's backup, so the data may be on a node that it does not name.
		if node, err := c.survivor(ctx, name); err != nil || node != "" {
			return backup.Outcome{Detail: node + " has data that may be newer than the backup, so none was restored", Command: "skep volume promote " + name}, err
		}
	}
	var plan api.VolumeRestore
	req := api.RestoreRequest{DryRun: true}
	err := explain(apiclient.Post(ctx, c.docker.Client(), path(name, "restore"), req, &plan))
	if err != nil && rehearsal {
		return c.restoreAside(ctx, name, err)
	}
	if err == nil {
		err = c.runRestore(ctx, name, api.RestoreRequest{Snapshot: plan.Backup.ID, Separately: backups}, true)
	}
	if err == nil {
		backups[name] = plan.Backup.ID
	}
	if err == nil && plan.Backup.Dump && plan.Command == "" {
		return backup.Outcome{
			Detail:  "its dump was restored, but was not loaded because the volume has no 'restore' option",
			Command: "skep volume update " + name + " -o restore=COMMAND  # then restore it again",
		}, nil
	}
	return restoredFrom(name, plan), err
}

// restoredFrom describes a restore that has succeeded. The user was not asked, so it includes the warnings that the
// prompt would have shown.
func restoredFrom(name string, plan api.VolumeRestore) backup.Outcome {
	b := plan.Backup
	o := backup.Outcome{Back: true, Detail: fmt.Sprintf("from backup %s, %s old, %s", b.ShortID(), api.Age(plan.Now, b.Taken), size(b.Size))}
	if b.Flaw != "" {
		o.Detail += ", which is marked as " + standing(b)
	}
	if n := len(plan.PassedOver); n > 0 {
		newest := plan.PassedOver[n-1]
		o.Detail += fmt.Sprintf("; the newer backup %s, %s old, %s, was skipped because it is marked as %s; to use it, run 'skep volume restore --snapshot %[1]s %[5]s'",
			newest.ShortID(), api.Age(plan.Now, newest.Taken), size(newest.Size), standing(newest), name)
	}
	if n := len(plan.Unshared); n > 0 {
		o.Detail += fmt.Sprintf("; the newer backup %s was skipped because another volume of the task has no good backup from the same point in time; "+
			"to use it, run 'skep volume restore --snapshot %[1]s %[2]s'", plan.Unshared[n-1].ShortID(), name)
	}
	return o
}

// restoreAside tests a volume's backup in a rehearsal, if the volume itself cannot be restored on the rehearsal's
// one node. It restores the backup under another name. refusal is the error of the first attempt.
func (c commands) restoreAside(ctx context.Context, name string, refusal error) (backup.Outcome, error) {
	aside := name + "-rehearsal"
	if c.runRestore(ctx, name, api.RestoreRequest{As: aside}, true) != nil {
		return backup.Outcome{}, refusal
	}
	return backup.Outcome{Detail: fmt.Sprintf("its backup is intact and was restored as %s, but the volume itself could not be restored: %v", aside, refusal)}, nil
}

// survivor returns a node that answers and has usable files of a volume: as its home, as a standby (a copy that is
// kept up to date), or left behind by a move. It returns "" if there is none.
func (c commands) survivor(ctx context.Context, name string) (node string, err error) {
	var all api.DataDirs
	if err = c.get(ctx, "/skep/volume-data", &all); err != nil {
		return "", err
	}
	for _, d := range all.Pieces {
		serves := d.Kind == api.DataDirHome || d.Kind == api.DataDirStandby || d.Kind == api.DataDirLeftBehind
		if d.Volume == name && serves && d.Whole && d.Files != 0 && !d.Recorded {
			return d.Node, nil
		}
	}
	return "", nil
}

// expectsNodes reports whether a node is neither up nor down, so that it may still connect.
func (c commands) expectsNodes(ctx context.Context) bool {
	list, err := c.docker.Client().NodeList(ctx, client.NodeListOptions{})
	return err != nil || slices.ContainsFunc(list.Items, func(n swarm.Node) bool {
		return n.Status.State != swarm.NodeStateReady && n.Status.State != swarm.NodeStateDown
	})
}

// settled returns a volume once it is known whether its home has the data. The data counts as lost if the
// home is removed or down, or the volume has an error. It counts as present once the home has been up for
// surveyWait without such an error.
func (c commands) settled(ctx context.Context, name string, began time.Time) (v api.Volume, err error) {
	var upSince time.Time
	for {
		if err = c.get(ctx, path(name, ""), &v); err != nil {
			return v, err
		}
		n, inspectErr := c.docker.Client().NodeInspect(ctx, v.HomeID, client.NodeInspectOptions{})
		state := n.Node.Status.State
		if state != swarm.NodeStateReady || !v.HomeUp {
			upSince = time.Now()
		}
		lost := errdefs.IsNotFound(inspectErr) || state == swarm.NodeStateDown || v.Error != ""
		known := lost || time.Since(cmp.Or(upSince, began)) > surveyWait
		switch {
		case lost && time.Since(began) < homeWait && c.expectsNodes(ctx):
			// Keep waiting: a node that has yet to connect may have become the home after the swarm's backup.
		case known:
			return v, nil
		case time.Since(began) > homeWait+surveyWait && state != swarm.NodeStateReady:
			return v, fmt.Errorf("it is not known yet whether %s still has its data; run 'skep status'", v.Home)
		}
		if err = pace.Pause(ctx, pollInterval); err != nil {
			return v, err
		}
	}
}
