package workloads

import (
	"context"

	"github.com/containerd/errdefs"

	"skep/appliance/imagehost"
	"skep/appliance/nodeapi"
	"skep/exec/logs"
	"skep/exec/room"
)

// OpenRoom tells the owner of the disks which parts have spare data.
func (w *Workloads) OpenRoom(context.Context) error {
	unused := &imagehost.Collector{
		Store: w.images.Store,
		Keep:  func() bool { return w.machine.File.Config().Images.Keep },
		Ask:   w.images.Releases.Ask,
		RemoveContainer: func(ctx context.Context, id string) error {
			if err := w.Containers.Remove(ctx, id, false, false); !errdefs.IsNotFound(err) {
				return err
			}
			return nil
		},
	}
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Join("images"), Spares: unused.Spares})
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Join("containers"), Spares: w.Builder.FailedSteps})
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Join("images"), Spares: w.Builder.Spares}) // most of the cache is layers
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Join("containers"), Spares: w.Containers.TaskLayers})
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Path(), Spares: w.KeptLogs.Spares})
	w.machine.Room.Add(room.Source{Dir: w.machine.Dir.Join("containers"), Spares: func(context.Context) ([]room.Spare, error) {
		return logs.Rotated(w.Containers.LocalLogs()), nil
	}})
	w.machine.Room.Add(room.Source{Dir: w.Volumes.Dir(), Spares: w.VolumeHost.Spares})
	w.machine.Room.Explain = w.DiskSurvey().Explain
	w.machine.Growth.Path = w.machine.Dir.Join("growth")
	w.machine.Growth.Disks = w.machine.Disks.List
	w.machine.Growth.Freeable = w.machine.Room.Freeable
	return nil
}

// DiskSurvey returns what explains the use of the disks.
func (w *Workloads) DiskSurvey() nodeapi.DiskSurvey {
	return nodeapi.DiskSurvey{DataDir: w.machine.Config.DataDir, Room: w.machine.Room, Logs: func() map[string]int64 {
		return logs.Sizes(w.Containers.LocalLogs(), w.KeptLogs)
	}}
}
