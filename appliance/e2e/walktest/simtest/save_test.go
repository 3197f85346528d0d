package simtest

import (
	"maps"
	"os"
	"testing/synctest"
	"time"
)

// Save implements [ruletest.Saver]. Goroutines cannot be copied, so to restore is to restart each node on its earlier
// disk, beside its earlier containers. The clock goes on.
func (w shopWorld) Save() (restore func()) {
	synctest.Wait()
	images := maps.Clone(w.images.named)
	var restores []func()
	for _, m := range w.machines {
		restores = append(restores, m.save())
	}
	return func() {
		for name := range w.machines {
			w.PowerOff(name)
		}
		w.Reports() // those of the branch that ends here
		w.images.named = maps.Clone(images)
		for _, restoreMachine := range restores {
			restoreMachine()
		}
		for name := range w.machines {
			w.Start(name)
		}
		time.Sleep(readyTime)
	}
}

// save returns a function that gives the machine its present disk and containers back, while it is off.
func (m *machine) save() (restore func()) {
	t := m.w.t
	image, err := os.MkdirTemp(m.w.dir, "saved")
	must(t, err)
	copyTree(t, m.disk, image)
	member, containers := m.member.clone(t), cloneAll(m.containers)
	return func() {
		m.w.ReplaceDisk(m.name)
		copyTree(t, image, m.disk)
		m.w.locked(func() {
			m.member = member.clone(t)
			m.containers = cloneAll(containers)
		})
	}
}

func cloneAll(containers map[string]*container) map[string]*container {
	all := map[string]*container{}
	for id, c := range containers {
		all[id] = &container{machine: c.machine, id: id, visit: c.visit, ended: c.ended, running: c.running, code: c.code, page: c.page}
		if c.running {
			all[id].ended = make(chan struct{})
		}
	}
	return all
}
