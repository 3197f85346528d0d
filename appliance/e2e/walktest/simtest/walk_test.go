// Package simtest takes the walk in simulated time.
//
// The command line, the API, the leader's loops, the agents, the stores of volumes, the copying and
// the backups are the product's own. Each disk is a file system in memory, so the tests need root.
// Containers, images, the network and the membership are models, and a swarm has one manager, without Raft.
// Elections are the subject of appliance/manager/simtest, and of the walk on real nodes.
package simtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/scrypt"

	"skep/appliance/e2e/walktest"
	"skep/exec/restic/repofile"
	"skep/store/needs"
)

var simulated = (&walktest.Suite{
	Steps: 16, Shrink: 40, Walk: simulate,
	Machines: func(uint64) []string { return []string{"m1", "w1", "w2"} },
}).Flags()

func TestWalk_InTheSimulation(t *testing.T) {
	if simulated.Seeds == "" && simulated.Scripts == "" {
		needs.Extra(t, "needs -seeds or -scripts: run make walk-sim")
	}
	needs.Root(t)
	// Each sync of a copy takes buffers of megabytes, and little else is kept.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	simulated.Run(t)
}

func simulate(t *testing.T, p walktest.Plan) (f *walktest.OracleError) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		// The kernel stamps files with the real time, which must not be in the simulation's future.
		time.Sleep(time.Until(now.Add(time.Second)))
		w := newWorld(t, p.Script.Machines, nil)
		defer w.end()
		p.Dir = filepath.Join(w.dir, "walk")
		p.Poll = 500 * time.Millisecond
		for _, repository := range walktest.Repositories(p.Dir) {
			writeCheapKey(t, repository)
		}
		f = walktest.Walk(t.Context(), w, p)
	})
	return f
}

// writeCheapKey gives a repository a key that takes no time to derive. The first backup takes it
// for the key of an interrupted attempt.
func writeCheapKey(t *testing.T, repository string) {
	t.Helper()
	_, text, err := repofile.NewKey(func(salt []byte, _, _, _ int) ([]byte, error) {
		return scrypt.Key([]byte(walktest.Password), salt, 2, 1, 1, 64)
	}, time.Now())
	must(t, err)
	var key map[string]any
	must(t, json.Unmarshal(text, &key))
	key["N"] = 2
	key["r"] = 1
	key["p"] = 1
	text, err = json.Marshal(key)
	must(t, err)
	must(t, os.MkdirAll(filepath.Join(repository, "keys"), 0o700))
	must(t, os.WriteFile(filepath.Join(repository, "keys", repofile.Hash(text).String()), text, 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
