package status_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/appliance/status"
)

func TestStartsFile_AProblemKeepsItsStartAcrossARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "problems")
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		for range 2 {
			file := status.StartsFile{Path: path, Memory: new(problems.Memory), Logger: slog.New(slog.DiscardHandler)}
			file.Load()
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _ = file.Run(ctx) }()
			synctest.Wait()
			all := problems.Find(problems.Facts{
				Now: time.Now(), Memory: file.Memory, Info: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive},
				Own: []problems.Problem{problems.New(problems.GossipOff, "", "port in use")}, Stale: true,
			})
			if len(all) != 2 || !all[0].Since.Equal(began) || !all[1].Since.Equal(began) {
				t.Errorf("after %s: %+v", time.Since(began), all)
			}
			cancel()
			time.Sleep(time.Hour)
		}
	})
}
