package status

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/exec/images"
	"skep/exec/images/catalog"
	"skep/exec/images/transfer"
)

const (
	// maxPulls limits the failed pulls that are remembered.
	maxPulls = 5
	// userPullTime and taskPullTime are how long a failed pull is a problem. A service that still
	// needs the image tries again, and is a problem itself.
	userPullTime = time.Hour
	taskPullTime = 10 * time.Second
)

// PullFailures remembers images that could not be pulled because of the registry or the network.
// A wrong name or password is reported to the user only.
type PullFailures struct {
	mu     sync.Mutex
	failed map[string]failedPull // by the image
}

type failedPull struct {
	image string
	at    time.Time
	err   error
	lasts time.Duration
	// lacked is set if the node had no image of that name. Getting one in any way is the repair.
	lacked bool
}

func (f failedPull) problem() problems.Problem {
	when := "once this node reaches the registry"
	if errors.Is(f.err, syscall.ENOSPC) {
		when = "once this node has enough disk space; 'skep system df' shows what uses it"
	}
	return problems.New(problems.PullFailed, f.image, f.at.UTC().Format("15:04 UTC"), f.err).WithSince(f.at).
		WithHint("skep pull " + api.ShellWord(f.image) + "  # " + when)
}

func (p *PullFailures) note(f failedPull, err error) {
	if errors.Is(err, context.Canceled) || errdefs.IsNotFound(err) || errdefs.IsInvalidArgument(err) ||
		errdefs.IsUnauthorized(err) || errdefs.IsPermissionDenied(err) {
		return
	}
	p.record(f, err)
}

// NoteUnattended records a failure of any kind, because no user was there to see it.
func (p *PullFailures) NoteUnattended(image string, err error) {
	p.record(failedPull{image: image, at: time.Now(), lasts: userPullTime}, err)
}

// record remembers a failure, or forgets the image's last one if err is nil.
func (p *PullFailures) record(f failedPull, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failed, f.image)
		return
	}
	if p.failed == nil {
		p.failed = map[string]failedPull{}
	}
	f.err = err
	p.failed[f.image] = f
	if len(p.failed) > maxPulls {
		delete(p.failed, p.newest()[maxPulls].image)
	}
}

func (p *PullFailures) newest() []failedPull {
	return slices.SortedFunc(maps.Values(p.failed), func(a, b failedPull) int { return b.at.Compare(a.at) })
}

// Problems returns the failures that still matter, the last first.
func (p *PullFailures) Problems(now time.Time, has func(image string) bool) (all []problems.Problem) {
	p.mu.Lock()
	failed := p.newest()
	p.mu.Unlock()
	for _, f := range failed {
		if now.Sub(f.at) < f.lasts && (!f.lacked || !has(f.image)) {
			all = append(all, f.problem())
		}
	}
	return all
}

// ForUsers returns the images for the API.
func (p *PullFailures) ForUsers(s *images.Store, t *transfer.Service) PulledImages {
	return PulledImages{s, t, p, userPullTime}
}

// ForTasks returns the images for tasks.
func (p *PullFailures) ForTasks(s *images.Store, t *transfer.Service) TaskImages {
	return TaskImages{PulledImages{s, t, p, taskPullTime}}
}

// PulledImages joins the image store and its transfers for the API and for tasks. It records
// failed pulls for a time.
type PulledImages struct {
	*images.Store
	*transfer.Service
	pulls *PullFailures
	lasts time.Duration
}

// Pull pulls an image and records a failure.
func (w PulledImages) Pull(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error {
	err := w.PullForUse(ctx, ref, platform, auth, progress)
	w.pulls.note(failedPull{image: ref, at: time.Now(), lasts: w.lasts, lacked: err != nil && !w.Complete(ref)}, err)
	return err
}

// TaskImages is the image store for tasks.
type TaskImages struct{ PulledImages }

// Complete is false for a pinned image that lacks evidence. The task then pulls it, and so
// looks for signatures with its service's credentials. A tag is pulled in any case.
func (t TaskImages) Complete(ref string) bool {
	return t.Store.Complete(ref) && (!strings.Contains(ref, "@") || !t.LacksEvidence(ref))
}

// FromRegistry reports whether the node has a tag that was pulled or pushed.
func (t TaskImages) FromRegistry(ref string) bool {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return false
	}
	st := t.Catalog()
	_, key, ok := st.Named(named)
	return ok && st.Claim(key).Registry
}
