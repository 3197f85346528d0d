package room

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skep/store/pace"
)

// ErrKept is returned by [Spare.Drop] for data that has to stay after all.
var ErrKept = errors.New("the data is still needed")

// longestTurn is how long one deletion waits for another. That one may hang on its disk, or wait for the caller's locks.
const longestTurn = 10 * time.Second

// Source is a part of the node that has spare data.
type Source struct {
	// Dir is any directory on its disk.
	Dir string
	// Spares returns those of each kind in the order in which they should go. With an error it may have more.
	Spares func(context.Context) ([]Spare, error)
}

// Owner deletes the spare data of one node. A nil Owner has none, and guards nothing.
type Owner struct {
	// Explain, unless it is nil, says what uses the disk of a directory. container is as for [Owner.Advice].
	Explain func(ctx context.Context, dir, container string) string
	// OnDelete, unless it is nil, is told of each spare that was deleted for lack of space. It must not block.
	OnDelete func(dir string, s Spare)

	logger  *slog.Logger
	sources []*source
	// turn is held while spares are deleted, so that nobody takes a dearer one for room that is about to be free.
	turn chan struct{}
	// waived is until when the reserve may be used.
	waived atomic.Pointer[time.Time]

	mu sync.Mutex
	// failures has the error of each disk's last tidying, by the directory of its first source.
	failures map[string]error
	// short has, by the same directory, whether the last tidying has left the disk below its margin.
	short map[string]bool
	// deleted has the recent deletions, the oldest first.
	deleted []Deletion
}

type source struct {
	Source
	// known is the sum of its spares' sizes at the last look, without those that have to be measured.
	known atomic.Int64
}

// NewOwner returns an owner without sources.
func NewOwner(logger *slog.Logger) *Owner {
	return &Owner{logger: logger, turn: make(chan struct{}, 1), failures: map[string]error{}, short: map[string]bool{}}
}

// Add adds a source. It must be called before the owner is used.
func (o *Owner) Add(s Source) { o.sources = append(o.sources, &source{Source: s}) }

// beside returns the sources on the disk of dir.
func (o *Owner) beside(dir string) []*source {
	disk, err := Measure(dir)
	if o == nil || err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(o.sources), func(s *source) bool {
		other, err := Measure(s.Dir)
		return err != nil || !disk.SameDisk(other)
	})
}

// spares returns those on the disk of dir, in the order that [Next] needs.
func (o *Owner) spares(ctx context.Context, dir, first string) (all []Spare, err error) {
	for _, from := range o.beside(dir) {
		own, listErr := from.Spares(ctx)
		err = errors.Join(err, listErr)
		var known int64
		for _, s := range own {
			known += s.Size
		}
		from.known.Store(known)
		all = append(all, own...)
	}
	rank := func(s Spare) int {
		if s.Name == first {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(all, func(a, b Spare) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), rank(a)-rank(b)) })
	return all, err
}

// Freeable returns how many bytes of each kind the node would delete from the disk of dir. Mirrors do not count,
// since copies and backups fail without them.
func (o *Owner) Freeable(ctx context.Context, dir string) (map[Kind]int64, error) {
	spares, err := o.spares(ctx, dir, "")
	sizes := map[Kind]int64{}
	for _, s := range spares {
		if s.Kind < Mirror {
			sizes[s.Kind] += s.size(ctx)
		}
	}
	return sizes, err
}

func (s Spare) size(ctx context.Context) int64 {
	if s.Measure != nil {
		return s.Measure(ctx)
	}
	return s.Size
}

// LastKnown returns at once how many bytes of caches, images and logs were spare on the disk of dir at the last look.
func (o *Owner) LastKnown(dir string) (bytes int64) {
	for _, s := range o.beside(dir) {
		bytes += s.known.Load()
	}
	return bytes
}

func (o *Owner) takeTurn(ctx context.Context) (end func()) {
	select {
	case o.turn <- struct{}{}:
		return func() { <-o.turn }
	case <-time.After(longestTurn):
	case <-ctx.Done():
	}
	return func() {}
}

// Make deletes spares until a demand is met, and reports whether it is. It deletes none if all of them together
// would not be enough.
func (o *Owner) Make(ctx context.Context, dir string, d Demand) bool {
	lacking := func() int64 {
		space, _ := Measure(dir) // a disk that has failed has no room
		return d.Free - space.usable()
	}
	if o == nil || lacking() <= 0 {
		return lacking() <= 0
	}
	defer o.takeTurn(ctx)()
	spares, _ := o.spares(ctx, dir, d.First) // the caller cannot wait for the others
	spares = slices.DeleteFunc(spares, func(s Spare) bool { return slices.Contains(d.Except, s.Dir) })
	space, _ := Measure(dir)
	reach := space.Free
	for _, s := range spares {
		mayGo := s.Kind <= d.UpTo && !s.inGrace(time.Now())
		if reach < d.Free && mayGo {
			reach += s.size(ctx)
		}
	}
	if reach >= d.Free {
		_ = o.carryOut(ctx, dir, spares, d) // it has logged each failure
	}
	return lacking() <= 0
}

// carryOut deletes what [Next] chooses. It measures the disk after each deletion, because sizes are estimates.
func (o *Owner) carryOut(ctx context.Context, dir string, spares []Spare, d Demand) (failure error) {
	for ctx.Err() == nil {
		space, err := Measure(dir)
		i := Next(spares, space, d, time.Now())
		if err != nil || i < 0 {
			break
		}
		s := spares[i]
		spares = slices.Delete(spares, i, i+1)
		if err = s.Drop(ctx); err == nil {
			o.record(dir, s, time.Now())
			o.logger.InfoContext(ctx, "deleted reclaimable data to free disk space", "what", s.Kind.String(), "name", s.Name, "free", space.Free)
		} else if !errors.Is(err, ErrKept) {
			o.logger.WarnContext(ctx, "could not delete reclaimable data", "what", s.Kind.String(), "name", s.Name, "err", err)
			failure = fmt.Errorf("delete %s %s: %w", s.Kind, s.Name, err)
		}
	}
	return failure
}

// Tidy deletes what is due on the disk of dir.
func (o *Owner) Tidy(ctx context.Context, dir string) {
	defer o.takeTurn(ctx)()
	spares, err := o.spares(ctx, dir, "")
	d := Demand{UpTo: Mirror}
	space, _ := Measure(dir)
	// With their sizes, the plan leaves states that would free next to nothing. A full disk has no time for that.
	isShort := space.usable() < space.Margin() && space.usable() >= space.Floor()
	for i, s := range spares {
		if isShort && s.Kind == EarlierState {
			spares[i].Size = s.size(ctx)
			spares[i].Measure = nil
		}
	}
	if err != nil && space.usable() >= space.Reserve() {
		d.UpTo = BuildCache // images may be spare once there is a leader again, so dearer data waits for that
	}
	var soonFree int64 // a fresh build is no reason to warn, because it can go in a moment
	for _, s := range spares {
		if s.inGrace(time.Now()) {
			soonFree += s.Size
		}
	}
	err = cmp.Or(err, o.carryOut(ctx, dir, spares, d))
	if space, _ = Measure(dir); space.usable() >= space.Margin() {
		err = nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failures[dir] = err
	o.short[dir] = space.Size > 0 && space.usable()+soonFree < space.Margin()
}

// Failure returns why spare data could not be deleted from a disk that is short of room, or nil.
func (o *Owner) Failure() (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.sources {
		err = cmp.Or(err, o.failures[s.Dir])
	}
	return err
}

// Run tidies the disks of all sources until ctx ends. It needs no leader: that may be out of reach while a database
// runs out of room.
func (o *Owner) Run(ctx context.Context) error {
	var disks sync.WaitGroup // one that hangs holds up no other
	for _, s := range o.sources {
		if same := o.beside(s.Dir); len(same) == 0 || same[0] == s {
			disks.Go(func() { o.watch(ctx, s.Dir) })
		}
	}
	disks.Wait()
	return nil
}

func (o *Owner) watch(ctx context.Context, dir string) {
	last := look{at: time.Now()}
	for pause := time.Second; pace.Pause(ctx, pause) == nil; {
		space, err := Measure(dir)
		if err != nil || space.Size == 0 {
			continue // status reports a disk that has failed, and one in memory may have no size
		}
		if last.outdated(space, time.Now()) {
			o.Tidy(ctx, dir)
			space, _ = Measure(dir)
			last = look{at: time.Now(), free: space.usable(), short: space.usable() < space.Margin()}
		}
		pause = pauseAt(space)
	}
}

// pauseAt returns the time until the next look at a disk. A task that writes a gigabyte or 100,000 files a second must
// not get from here to the floor unseen.
func pauseAt(space Space) time.Duration {
	seconds := float64(space.Free-space.Floor()) / 1e9
	if space.Files > 0 {
		seconds = min(seconds, float64(space.FreeFiles-space.Files/100)/1e5)
	}
	return time.Duration(min(max(seconds, 0.1), 10) * float64(time.Second))
}

// look is the state of a disk after a tidying.
type look struct {
	at    time.Time
	free  int64
	short bool
}

// outdated reports whether the disk is to be tidied again. Listing the spares costs too much to do it every second.
func (l look) outdated(space Space, now time.Time) bool {
	age := now.Sub(l.at)
	switch free := space.usable(); {
	case free < space.Margin():
		hasWorsened := l.free-free > space.trifle() && age >= time.Second
		return !l.short || hasWorsened || age >= 10*time.Second
	case free < max(space.comfort(), space.Reserve()+2*space.forImages()): // [Owner.IsLow] needs a recent look
		return l.short || age >= 30*time.Second
	}
	return l.short || age >= 10*time.Minute
}
