package tasks

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
)

// maxCause limits the value of labelspec.UnconfirmedImage, in bytes.
const maxCause = 400

// Fallback is a service with a running task whose image may be older than its registry's.
type Fallback struct {
	Service, Cause string
}

// fallbacks holds the running tasks that have labelspec.UnconfirmedImage.
type fallbacks struct {
	mu    sync.Mutex
	tasks map[*Controller]Fallback
}

// Fallbacks returns the services whose running tasks use an image that the registry has not
// confirmed, by name.
func (x *Executor) Fallbacks() []Fallback {
	x.fallbacks.mu.Lock()
	defer x.fallbacks.mu.Unlock()
	all := slices.SortedFunc(maps.Values(x.fallbacks.tasks), func(a, b Fallback) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Cause, b.Cause))
	})
	return slices.CompactFunc(all, func(a, b Fallback) bool { return a.Service == b.Service })
}

// markFallback sets labelspec.UnconfirmedImage, or removes it if there is no cause.
func markFallback(labels map[string]string, cause string) {
	delete(labels, labelspec.UnconfirmedImage)
	if cause != "" {
		labels[labelspec.UnconfirmedImage] = strings.ToValidUTF8(cause[:min(len(cause), maxCause)], "")
	}
}

// reportFallback lists the task in [Executor.Fallbacks] if its container is marked, until end is called.
func (c *Controller) reportFallback(config *container.Config) (end func()) {
	if config == nil || config.Labels[labelspec.UnconfirmedImage] == "" || digested(c.a.Revision.Spec.ContainerSpec.Image) {
		return func() {}
	}
	f := &c.x.fallbacks
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tasks == nil {
		f.tasks = map[*Controller]Fallback{}
	}
	f.tasks[c] = Fallback{Service: c.a.Revision.Service.Name, Cause: config.Labels[labelspec.UnconfirmedImage]}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.tasks, c)
	}
}
