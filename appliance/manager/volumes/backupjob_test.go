package volumes

import (
	"context"
	"errors"
	"testing"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

// setHome is a home that counts its requests. One of an earlier version ignores the further volumes of a request.
type setHome struct {
	volumerpc.Nodes
	earlierVersion bool
	requests       []volumerpc.BackupRequest
}

func (*setHome) Backups(context.Context, string, volumerpc.Repository) ([]object.Backup, error) {
	return []object.Backup{{ID: "last"}}, nil
}

func (n *setHome) Backup(_ context.Context, _ string, req volumerpc.BackupRequest) (*object.Backup, error) {
	n.requests = append(n.requests, req)
	for _, other := range req.With {
		if !n.earlierVersion {
			req.Report(other.ID, nil, errors.New("no repository for "+other.Name))
		}
	}
	return &object.Backup{ID: "of " + req.Name, Size: 1e6}, nil
}

func TestBackup_OfASetGivesEachVolumeItsOwnOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		earlierVersion, logIsDue bool
		requests                 int
		logsLast, logsError      string
	}{
		"the log fails":                    {requests: 1, logsLast: "last", logsError: "no repository for wal"},
		"an earlier version, both are due": {earlierVersion: true, logIsDue: true, requests: 2, logsLast: "of wal"},
		"an earlier version, one is due":   {earlierVersion: true, requests: 1, logsLast: "last"},
	} {
		r, v := backedUp(t, func(*object.Volume) {})
		log := object.Copy(v)
		log.ID, log.Name = "log", "wal"
		if c.logIsDue {
			log.Backup.Asked++
		}
		home := &setHome{earlierVersion: c.earlierVersion}
		batch := []*object.Volume{object.Copy(v), object.Copy(log)}
		j := &job{step: step{action: backup, ref: refOf(v), node: "a", with: "log"}, nodes: home, snap: r.snap, v: batch[0], batch: batch, began: noon}
		e, _ := j.perform(t.Context())
		e(v, noon)
		e(log, noon)
		if len(home.requests) != c.requests || home.requests[0].With[0].Optional == c.logIsDue {
			t.Errorf("%s: the requests are %+v", name, home.requests)
		}
		if v.Backup.Last.ID != "of pg" || v.Backup.Error != "" || log.Backup.Last.ID != c.logsLast || log.Backup.Error != c.logsError {
			t.Errorf("%s: got %+v and %+v", name, v.Backup, log.Backup)
		}
	}
}

func TestBackupSteps_WaitForTheInventoryOfTheOtherVolume(t *testing.T) {
	v := object.Volume{Target: "offsite", Options: map[string]string{"backup": "offsite"}, Backup: object.BackupStatus{Asked: 1}}
	r := twoVolumes{pg: v, wal: v}.settle(t)
	if steps := r.backups.backupSteps(r.byID["id"]); len(steps) != 1 || steps[0].with != "wal" {
		t.Fatalf("got %+v, want one step with wal", steps)
	}
	delete(r.dirs, "wal")
	if steps := r.backups.backupSteps(r.byID["id"]); len(steps) > 0 {
		t.Errorf("got %+v while wal is unknown", steps)
	}
}
