package simtest_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"skep/net/presence"
)

// keepers returns how a manager asks the workers' keepers. One answers while its machine runs
// boxes and can be reached, with or without its agent.
func (s *swarmed) keepers(manager string) func(context.Context, []presence.Question) map[string]presence.Answer {
	return func(_ context.Context, questions []presence.Question) map[string]presence.Answer {
		answers := map[string]presence.Answer{}
		for _, q := range questions {
			found, ok := s.machines.Load(q.Node)
			if !ok {
				continue
			}
			m := found.(*machine)
			running := m.running()
			if len(running) == 0 || !s.cluster.Net.Reaches(manager, m.host) || !s.cluster.Net.Reaches(m.host, manager) {
				continue
			}
			asked := func(task string) bool { return slices.Contains(q.Containers, "c-"+task) }
			answers[q.Node] = presence.Answer{Running: len(q.Containers) == 0 || slices.ContainsFunc(running, asked)}
		}
		return answers
	}
}

// disk is the directory of the worker's files.
func (w *worker) disk() string { return filepath.Join(w.s.dir, w.host) }

// breakDisk makes every write of the worker fail, and loses its files.
func (w *worker) breakDisk() { _ = os.RemoveAll(w.disk()) }

func (w *worker) mendDisk() {
	if err := os.MkdirAll(w.disk(), 0o700); err != nil {
		w.s.trace.Violate("%v", err)
	}
}
