package simtest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/command/commands"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli/servicecmd"
	"skep/admin/cli/stackcmd"
	"skep/appliance/e2e/walktest/ruletest"
	"skep/exec/imagetag"
	"skep/store/needs"
)

// readyTime is enough for a node that has started to reach its manager.
const readyTime = 5 * time.Second

var simulatedRules = (&ruletest.Suite{Target: "walk-sim", Walk: simulateRules}).Flags()

func TestRules_HoldInTheSimulation(t *testing.T) {
	if simulatedRules.IsEmpty() {
		needs.Extra(t, "needs sequences: run make walk-sim")
	}
	needs.Root(t)
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	// Some commands catch signals. The first that does so starts a goroutine, which must be outside the simulation.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	stop()
	simulatedRules.Run(t)
}

func simulateRules(t *testing.T, c ruletest.Config, steps ruletest.Sequence) (err error) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now.Add(time.Second))) // as in simulate
		w := newWorld(t, []string{"m1", "w1"}, &images{named: map[string]shopImage{}})
		defer w.end()
		manager, initErr := w.machines["m1"].running().Init(t.Context(), swarm.InitRequest{})
		must(t, initErr)
		must(t, w.machines["w1"].running().Join(t.Context(), swarm.JoinRequest{JoinToken: manager}))
		time.Sleep(readyTime)
		c.Shared = w.shared()
		c.Checkouts = w.dir
		c.Poll = 2 * time.Second
		c.Linger = 15 * time.Second
		c.Watch = 5 * time.Minute
		must(t, os.Mkdir(c.Shared, 0o755))
		err = ruletest.Walk(t.Context(), shopWorld{w, w.machines["m1"]}, c, steps)
	})
	return err
}

// shared returns the directory that tasks have at /walk.
func (w *world) shared() string { return filepath.Join(w.dir, "walk") }

// shopWorld implements [ruletest.World].
type shopWorld struct {
	*world
	manager *machine
}

func (w shopWorld) API() *http.Client { return w.world.API(w.manager.name) }

func (w shopWorld) Publish(version int) {
	w.images.add(shopImage{version: version}, imagetag.Registry, ruletest.StoreImage)
}

func (w shopWorld) Refuse(on bool) { w.images.refuses.Store(on) }

// Type changes the directory of the whole process. Commands that run at the same time have the same one.
func (w shopWorld) Type(ctx context.Context, dir string, out io.Writer, words ...string) bool {
	w.t.Chdir(dir)
	c := newCommandLine()
	commands.AddCommands(c.root, c)
	if words[0] == "skep" {
		stackcmd.ReplaceBuild(c.root, c)
		stackcmd.Extend(c.root, c)
		secret, _, err := c.root.Find([]string{"secret"})
		must(w.t, err)
		secret.AddCommand(servicecmd.PayloadCommand(c, "secret"))
	}
	return c.runAt(ctx, w.manager, out, words[1:]) == nil
}

// Visit stands for the proxy. It obeys the labels of web, and asks any container that serves a page.
func (w shopWorld) Visit(int, string) (string, error) {
	for s := range w.manager.membership().state.Snapshot().Services.All() {
		if s.Spec.Labels["skep.http.host"] != "web.test" {
			continue
		}
		if text := s.Spec.Labels["skep.http.maintenance"]; text != "" {
			return text, errors.New("503 Service Unavailable")
		}
		for _, m := range w.machines {
			for _, c := range m.all() {
				if page := c.serves(); page != "" {
					return page, nil
				}
			}
		}
	}
	return "", errors.New("no task answers")
}

func (c *container) serves() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running {
		return ""
	}
	return c.page
}
