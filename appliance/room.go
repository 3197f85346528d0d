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
func (n *node) openRoom(context.Context) error {
	unused := &imagehost.Collector{
		Store: n.images,
		Keep:  func() bool { return n.file.Config().Images.Keep },
		Ask:   n.releases.Ask,
		RemoveContainer: func(ctx context.Context, id string) error {
			if err := n.containers.Remove(ctx, id, false, false); !errdefs.IsNotFound(err) {
				return err
			}
			return nil
		},
	}
	n.room.Add(room.Source{Dir: n.dir.Join("images"), Spares: unused.Spares})
	n.room.Add(room.Source{Dir: n.dir.Join("containers"), Spares: n.builder.FailedSteps})
	n.room.Add(room.Source{Dir: n.dir.Join("images"), Spares: n.builder.Spares}) // most of the cache is layers
	n.room.Add(room.Source{Dir: n.dir.Path(), Spares: n.keptLogs.Spares})
	n.room.Add(room.Source{Dir: n.dir.Join("containers"), Spares: func(context.Context) ([]room.Spare, error) {
		return logs.Rotated(n.containers.LocalLogs()), nil
	}})
	n.room.Add(room.Source{Dir: n.volumes.Dir(), Spares: n.volumeHost.Spares})
	n.room.Explain = diskSurvey(n).Explain
	n.growth.Path = n.dir.Join("growth")
	n.growth.Disks = n.disks.List
	n.growth.Freeable = n.room.Freeable
	return nil
}

func diskSurvey(n *node) nodeapi.DiskSurvey {
	return nodeapi.DiskSurvey{DataDir: n.cfg.DataDir, Room: n.room, Logs: func() map[string]int64 {
		return logs.Sizes(n.containers.LocalLogs(), n.keptLogs)
	}}
}
