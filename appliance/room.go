package appliance

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/imagehost"
	"skep/appliance/nodeapi"
	"skep/appliance/status"
	"skep/exec/logs"
	"skep/exec/room"
)

// openRoom tells the owner of the disks which parts have spare data.
func (w *workloads) openRoom(context.Context) error {
	unused := &imagehost.Collector{
		Store: w.images.store,
		Keep:  func() bool { return w.machine.file.Config().Images.Keep },
		Ask:   w.images.releases.Ask,
		RemoveContainer: func(ctx context.Context, id string) error {
			if err := w.containers.Remove(ctx, id, false, false); !errdefs.IsNotFound(err) {
				return err
			}
			return nil
		},
	}
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Join("images"), Spares: unused.Spares})
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Join("containers"), Spares: w.builder.FailedSteps})
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Join("images"), Spares: w.builder.Spares}) // most of the cache is layers
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Join("containers"), Spares: w.containers.TaskLayers})
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Path(), Spares: w.keptLogs.Spares})
	w.machine.room.Add(room.Source{Dir: w.machine.dir.Join("containers"), Spares: func(context.Context) ([]room.Spare, error) {
		return logs.Rotated(w.containers.LocalLogs()), nil
	}})
	w.machine.room.Add(room.Source{Dir: w.volumes.Dir(), Spares: w.volumeHost.Spares})
	w.machine.room.Explain = w.diskSurvey().Explain
	w.machine.growth.Path = w.machine.dir.Join("growth")
	w.machine.growth.Disks = w.machine.disks.List
	w.machine.growth.Freeable = w.machine.room.Freeable
	return nil
}

func (w *workloads) diskSurvey() nodeapi.DiskSurvey {
	return nodeapi.DiskSurvey{DataDir: w.machine.cfg.DataDir, Room: w.machine.room, Logs: func() map[string]int64 {
		return logs.Sizes(w.containers.LocalLogs(), w.keptLogs)
	}}
}

// disks returns the node's disks for status, with what was deleted from them and what the user could delete.
func (d *diagnosis) disks() []problems.Disk {
	disks := status.WithDeletions(d.machine.growth.Foresee(d.machine.disks.List()), d.machine.room, time.Now())
	if i := status.DiskOf(disks, d.machine.dir.Join("containers")); i >= 0 && (disks[i].Short || disks[i].FullIn > 0) {
		disks[i].Stopped = d.stopped.Get(d.stoppedContainers) // the first measurement may take long
	}
	return disks
}

func (d *diagnosis) stoppedContainers() (all []problems.StoppedContainer) {
	ctx := context.Background() //nolint:forbidigo // the measurement outlasts the request that began it, and serves the next
	for name, u := range d.workloads.containers.StoppedContainers(ctx) {
		all = append(all, problems.StoppedContainer{Name: name, Bytes: uint64(u.Bytes), Files: uint64(u.Files)})
	}
	// A file counts as a block, so that a container that has used up the inodes is among the first.
	weight := func(c problems.StoppedContainer) uint64 { return c.Bytes + c.Files*4096 }
	slices.SortFunc(all, func(a, b problems.StoppedContainer) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// deletionsRoute lists what the node has deleted. Unlike the survey, it reads no files, so status can always ask.
func (m *machine) deletionsRoute() api.Route {
	return api.Route{Pattern: "GET " + api.DeletionsPath, Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
		all := []api.Deletion{}
		for _, disk := range status.WithDeletions(m.disks.List(), m.room, time.Now()) {
			for _, d := range disk.Deleted {
				all = append(all, d.Deletion)
			}
		}
		return api.Reply(w, all)
	}}
}
