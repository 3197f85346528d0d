package treesync

import (
	"context"
	"errors"
	"sync"
	"time"

	"skep/exec/fstree"
	"skep/exec/writes"
)

// pass is one update of a mirror. It uses the plan and the applier of a sync, and reads the files directly.
type pass struct {
	mirror *Mirror
	// live says that the writers run.
	live  bool
	began time.Time
	// only is nil if the pass walks the whole tree.
	only *fstree.Selection
	// placeholders counts the new files whose content is left out, and spared the bytes of the plan that are.
	placeholders, spared int64
	// openForWriting is [writes.OpenForWriting], which runs at most once.
	openForWriting func() (map[uint64]bool, error)

	source       *fstree.Root
	sync         *Sync
	applier      *Applier
	ours, theirs []byte
}

// pass brings the mirror up to date. It calls copied with the outcome once it has done with the source.
func (m *Mirror) pass(ctx context.Context, live bool, copied func(error) error) error {
	m.whole, m.cost = false, cost{}
	m.large.check()
	p := &pass{mirror: m, live: live, began: time.Now(), ours: make([]byte, fstree.SpanSize), theirs: make([]byte, fstree.SpanSize)}
	p.openForWriting = sync.OnceValues(func() (map[uint64]bool, error) { return writes.OpenForWriting(m.dir) })
	defer p.close()
	err := p.plan(ctx)
	if errors.Is(err, errLinks) {
		m.scope.giveUp(err)
		p.close()
		err = p.plan(ctx)
	}
	m.cost.walking = time.Since(p.began)
	if err == nil {
		err = p.apply(ctx)
	}
	m.cost.all = time.Since(p.began)
	if errors.Is(err, errMissed) {
		m.large.missed()
	}
	if err = copied(err); err != nil {
		return err
	}
	if p.only != nil {
		// The manifest stays. What it says of the files that have changed matches them no more.
		return awaitTick(m.copy.scratch(""))
	}
	m.large.forgetUnseen(p.began)
	if err = p.sync.Remember(); err != nil {
		return err
	}
	return m.scope.walked(p.sync)
}

func (p *pass) close() {
	if p.sync != nil {
		p.sync.Close()
	}
	if p.source != nil {
		p.source.Close()
	}
	p.sync, p.source = nil, nil
}

func (p *pass) plan(ctx context.Context) (err error) {
	m := p.mirror
	if p.source, err = fstree.OpenRoot(m.dir); err != nil {
		return err
	}
	identity, err := identify(p.source, m.dir)
	if err == nil {
		err = m.meet(identity)
	}
	if err != nil {
		return err
	}
	if p.only = m.scope.next(m.dir, p.live); p.only != nil {
		m.large.addDoubted(p.only)
	}
	if p.sync, err = m.copy.Begin(ReplicaOptions{Source: identity, Live: p.live, Reserve: listReserve(m.dir), Only: p.only, Review: p.review}); err != nil {
		return err
	}
	walker := p.source.WalkOnly(p.only)
	return p.sync.Plan(ctx, func() (*Record, error) {
		e, err := walker.Next()
		return &Record{Entry: e}, err
	})
}

// review is [ReplicaOptions.Review].
func (p *pass) review(kind Kind, e, local *fstree.Entry) (Kind, error) {
	m := p.mirror
	m.work.Add(1)
	if p.only == nil {
		m.scope.passes(e)
	} else if kind == KindUpdate && p.unchangedSinceWalk(e, local) {
		kind = KindKeep
	} else if hasOtherNames := e.Shared || local != nil && local.Shared; hasOtherNames {
		return kind, errLinks
	} else {
		delete(m.scope.settled, e.Path)
	}
	if p.leavesOut(e) {
		return p.reviewIdle(kind, e, local), nil
	}
	return p.reviewKept(kind, e, local), nil
}

// unchangedSinceWalk stands in for the manifest, which is too long to be read in a freeze.
func (p *pass) unchangedSinceWalk(e, local *fstree.Entry) bool {
	s := &p.mirror.scope
	looksSame := !e.IsDir() && alike(e, local) && e.Mtime == local.Mtime
	if !looksSame || p.mirror.large.lacksStamp(e.Path) {
		return false
	}
	// Below a directory that was renamed, an old file may have taken the place of another.
	settledInWalk := !p.only.Covers(e.Path) && p.source.SettledAt(e, s.began)
	return settledInWalk || s.settled[e.Path] == e.Stamp
}

func (p *pass) apply(ctx context.Context) (err error) {
	m := p.mirror
	times := int64(1)
	if m.reflink {
		times = 0
	}
	p.sync.Growth -= p.spared
	if p.sync.Growth > littleData {
		p.sync.Room.Reserve = 0 // the usual one
	}
	if err = p.sync.checkRoom(times, p.placeholders); err != nil {
		return err
	}
	if p.applier, err = NewApplier(string(m.copy), Hasher{}); err != nil {
		return err
	}
	defer p.applier.Close()
	p.applier.Before = m.views.beforeStep
	fetch := func(step *Record, to Sink) (*Record, error) { return p.fetch(ctx, step, to) }
	return p.sync.Apply(ctx, fetch, p.applier)
}

func (p *pass) fetch(ctx context.Context, step *Record, to Sink) (*Record, error) {
	p.mirror.work.Add(1)
	from, err := openSource(p.source, step.Entry)
	if from == nil {
		return nil, err
	}
	defer from.Close()
	done := &Record{Kind: step.Kind, Entry: from.Entry}
	if err = to.Put(done); err != nil {
		return nil, err
	}
	if p.leavesOut(from.Entry) {
		done.Flag, err = p.leaveOut(from, p.applier.Node())
		return done, err
	}
	if done.Flag, err = p.copyContent(ctx, step.Kind, from, p.applier.Node()); err != nil {
		return nil, err
	}
	if !p.live {
		return done, checkStill(from)
	}
	if done.Flag && p.only != nil {
		p.mirror.scope.settled[from.Path] = from.Stamp
	}
	return done, nil
}
