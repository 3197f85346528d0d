package appliance

import (
	"context"

	"github.com/containerd/errdefs"

	"skep/appliance/imagehost"
	"skep/appliance/nodeapi"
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
