package nodefile_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/appliance/nodefile"
	"skep/store/needs"
)

func TestConfirm_OnAFullDiskLeavesTheFormerFiles(t *testing.T) {
	for _, full := range []string{"history/pending", "key", "swarm.yaml"} {
		with(t, first, func(r *rig) {
			r.write("key", "old")
			r.try(withKey(r, "new"))
			unblock := r.block(full)
			r.fails(r.confirm(""), "store the node file")
			r.tookBack("could not be stored")
			unblock()
			r.start()
			r.tookBack("")
			r.holds("key", "old")
		})
	}
}

func TestConfirm_SucceedsOnceTheFileIsOnTheDisk(t *testing.T) {
	for _, fail := range []func(*rig){
		func(r *rig) { r.block("history/00000002") },
		func(r *rig) {
			r.store.Write = func(do func() error) error { return errors.Join(do(), errors.New("it stays writable")) }
		},
	} {
		with(t, first, func(r *rig) {
			r.try(r.text(atOnce))
			fail(r)
			r.check(r.confirm(""))
			r.holds("swarm.yaml", atOnce)
			r.runsWith(atOnce)
			if good, _ := r.store.LastGood(); string(good) != atOnce {
				t.Errorf("the last good file is %q", good)
			}
		})
	}
}

func TestChoose_CompletesACommitAfterACrashAtEachStep(t *testing.T) {
	steps := []string{"key", "swarm.yaml", "history/00000002"} // in the order of their writing
	for done := range len(steps) + 1 {
		with(t, first, func(r *rig) {
			r.write("key", "old")
			r.try(withKey(r, "new"))
			var pending []byte
			r.store.Places = func(path string) ([]string, error) { // it is asked before the first step
				pending, _ = os.ReadFile(r.path("history/pending"))
				return []string{path}, nil
			}
			r.check(r.confirm(""))
			r.write("history/pending", string(pending))
			for _, name := range steps[done:] {
				r.write(name+".new", "torn")
				if former, ok := map[string]string{"key": "old", "swarm.yaml": first}[name]; ok {
					r.write(name, former)
				} else {
					r.check(os.Remove(r.path(name)))
				}
			}
			r.start()
			r.runsWith(keyed)
			r.holds("key", "new")
			if history := get[[]api.NodeFileRevision](r, "/history"); len(history) != 2 || r.file.Problem() != "" {
				t.Errorf("after %d steps: %+v, %s", done, history, r.file.Problem())
			}
		})
	}
}

func TestHistory_IsLimited(t *testing.T) {
	needs.Slow(t)
	for _, c := range []struct {
		name                string
		changes, size, want int
	}{
		{name: "by number, beside the last good file", changes: 25, size: 1, want: 21},
		{name: "by size", changes: 5, size: 3 << 19, want: 3},
	} {
		with(t, first, func(r *rig) {
			get[api.NodeFile](r, "")
			for i := range c.changes {
				r.check(r.store.Replace(fmt.Appendf(nil, "# %d\n", i), map[string][]byte{r.path("key"): make([]byte, c.size)}, "a drive"))
			}
			kept, _ := os.ReadDir(r.store.History)
			if good, _ := r.store.LastGood(); len(kept) != c.want || string(good) != first {
				t.Errorf("%s: %d revisions, and the good one is %q", c.name, len(kept), good)
			}
		})
	}
}

func TestChoose_TakesTheLastGoodFileForAWrongOne(t *testing.T) {
	for _, wrong := range []string{"hostnme: a\n", "\xff\x00", keyed} {
		with(t, first, func(r *rig) {
			get[api.NodeFile](r, "")
			r.write("swarm.yaml", wrong)
			r.start()
			r.runsWith(first)
			if !strings.Contains(r.file.Problem(), "last node file that worked") {
				t.Errorf("the problem is %q", r.file.Problem())
			}
			r.apply(api.NodeFileChange{Rollback: new(0)})
			r.tookBack("")
			if r.file.Problem() != "" {
				t.Errorf("the problem stays: %s", r.file.Problem())
			}
		})
	}
}

func TestChange_EndsTheProblemOfAFileThatWasCorrectedByHand(t *testing.T) {
	with(t, first, func(r *rig) {
		get[api.NodeFile](r, "")
		r.write("swarm.yaml", first+"hostnme: a\n")
		r.start()
		r.write("swarm.yaml", first)
		for _, dryRun := range []bool{true, false} {
			plan, err := r.post(api.NodeFileChange{Text: new(first), DryRun: dryRun})
			r.check(err)
			if plan.Trial != nil || (r.file.Problem() != "") != dryRun {
				t.Errorf("dry run %v: the plan is %+v, and the problem %q", dryRun, plan, r.file.Problem())
			}
		}
	})
}

// An empty file opens no port.
func TestChoose_PrefersAFileWithAFlawToAnEmptyOne(t *testing.T) {
	with(t, "", func(r *rig) {
		get[api.NodeFile](r, "")
		r.write("swarm.yaml", keyed)
		r.start()
		r.runsWith(keyed)
	})
}

func TestChoose_WithoutAGoodFileReturnsTheError(t *testing.T) {
	with(t, first, func(r *rig) {
		r.write("swarm.yaml", "hostnme: a\n")
		start, err := nodefile.Choose(r.store, r.path("run"), filesExist)
		r.fails(err, "hostnme")
		if start.Config() == nil || !strings.Contains(start.Problem, "without a node file") {
			t.Errorf("the start is %+v", start)
		}
	})
}

func TestFile_IsGoodOnceTheNodeHasAnsweredWithoutAFlaw(t *testing.T) {
	with(t, first, func(r *rig) {
		r.set(faults{flawed: errors.New("the port is taken")})
		get[api.NodeFile](r, "")
		r.set(faults{})
		r.start()
		if _, ok := r.store.LastGood(); ok {
			t.Error("it is good too early")
		}
		get[api.NodeFile](r, "")
		if _, ok := r.store.LastGood(); !ok {
			t.Error("it is not good")
		}
	})
}

func TestFailed_TriesTheLastGoodFileOnce(t *testing.T) {
	with(t, first, func(r *rig) {
		get[api.NodeFile](r, "")
		r.write("swarm.yaml", "hostname: fatal\n")
		r.start()
		refuse := func() {
			r.fails(r.file.Failed(errors.New("two cards")), "is restarting")
			r.start()
			r.runsWith(first)
		}
		refuse()
		r.fails(r.file.Failed(errors.New("no memory")), "no memory")
		// The end of a trial leads by the file on the disk again.
		r.try(r.text(restarting))
		r.restarts()
		r.pass(api.MaxTrial)
		r.restarts()
		refuse()
		if last := get[api.NodeFileTrials](r, "/trial").Last; !strings.Contains(last.Reason, "was not confirmed") {
			t.Errorf("the last trial is %+v", last)
		}
	})
}

func TestOnImage_KeepsOnlyFilesBesideTheNodeFile(t *testing.T) {
	store := nodefile.OnImage("/config/swarm.yaml")
	if places, err := store.Places("/etc/skep/ca.pem"); err != nil || places[0] != "/config/ca.pem" {
		t.Errorf("got %v, %v", places, err)
	}
	for _, path := range []string{"/etc/ca.pem", "/etc/skep/../ca.pem", "/etc/skep/.origin", "/etc/skep/SWARM.yaml", "/etc/skep/a:b"} {
		if _, err := store.Places(path); err == nil {
			t.Errorf("%s is accepted", path)
		}
	}
}
