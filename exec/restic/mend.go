package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

// asideDir has the damaged files that were taken out of use. restic ignores it.
const asideDir = "damaged"

var errSlowSearch = errors.New("reading all of it takes more than half of the time that a backup may take")

// mend makes the index name exactly the blobs that can be read. A backup trusts the index, so the
// next one stores anew what was lost. That also completes the earlier snapshots that have the same data.
//
// It reads all packs, because damage is seldom alone. That takes long, so it needs no exclusive lock.
//
// The mender is returned with an error, too, and has what was found until then.
func (r *Repository) mend(ctx context.Context) (*mender, error) {
	m := &mender{
		repo: r, bad: map[repofile.ID][]repofile.Blob{}, verified: map[repofile.ID]bool{}, good: map[repofile.ID]bool{}, indexed: map[repofile.ID]bool{},
	}
	if err := r.locked(ctx, false, m.search); err != nil {
		return m, err
	}
	return m, r.locked(ctx, true, m.repair)
}

type mender struct {
	repo *Repository
	// bad has the damaged packs, with the blobs that the index lists for them.
	bad map[repofile.ID][]repofile.Blob
	// verified has the packs that were read and found whole.
	verified map[repofile.ID]bool
	// good has the packs that exist and are not bad, and indexed those that an index file names.
	good, indexed map[repofile.ID]bool
	// stale are the index files that name a pack which is damaged or missing.
	stale []file
	// broken are the damaged files of all kinds.
	broken []file
}

// search goes on after a pack that cannot be read, and leaves half of the time to the backup.
func (m *mender) search(ctx context.Context) error {
	packs, err := m.repo.list(ctx, dataDir)
	if err != nil {
		return err
	}
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, time.Until(deadline)/2, errSlowSearch)
		defer cancel()
	}
	var mu sync.Mutex
	var firstErr error
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	for _, pack := range packs {
		group.Go(func() error {
			err := m.repo.checkPack(running, pack)
			if errors.Is(err, ErrDamaged) {
				err = m.repo.checkPack(running, pack) // The first transfer may have been at fault.
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				m.verified[pack.id] = true
			case errors.Is(err, ErrDamaged):
				m.bad[pack.id] = nil
			case interrupted(running, err):
				return err
			default:
				firstErr = cmp.Or(firstErr, err)
			}
			return nil
		})
	}
	if err = group.Wait(); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return firstErr
}

// unfinished returns the error for a mend that has failed, and keeps what it has found.
func (m *mender) unfinished(ctx context.Context, cause error) error {
	packs := slices.SortedFunc(maps.Keys(m.bad), func(a, b repofile.ID) int { return bytes.Compare(a[:], b[:]) })
	var left string
	if len(packs) > 0 {
		left = fmt.Sprintf("; damaged packs: %d, the first is %s", len(packs), packPath(packs[0]))
	}
	err := inPacks(repofile.Damaged("the new backup is whole, but the rest could not be mended: %v%s", cause, left), packs...)
	_ = m.repo.remember(ctx, err) // What stops the mend may stop that, too.
	return err
}

// repair adds before it removes, so an interruption loses nothing, and the next attempt goes on.
func (m *mender) repair(ctx context.Context) error {
	packs, err := m.repo.list(ctx, dataDir)
	if err != nil {
		return err
	}
	for _, pack := range packs {
		if _, bad := m.bad[pack.id]; bad {
			m.broken = append(m.broken, pack)
		} else {
			m.good[pack.id] = true
		}
	}
	if err = errors.Join(m.readIndex(ctx), m.readSnapshots(ctx)); err != nil {
		return err
	}
	if _, err = m.repo.pack(ctx, func(running context.Context, p *packer) error { return m.salvage(running, p, packs) }); err != nil {
		return err
	}
	if err = m.indexStrays(ctx, packs); err != nil {
		return err
	}
	written := map[repofile.ID]bool{}
	for _, f := range m.stale {
		if err = m.repo.mergeIndexes(ctx, []file{f}, m.good, written); err != nil {
			return err
		}
	}
	return m.setAside(ctx)
}

func (m *mender) readIndex(ctx context.Context) error {
	return eachDocument(ctx, m, indexDir, func(f file, document repofile.Index) {
		for _, pack := range document.Packs {
			m.indexed[pack.ID] = true
			if _, bad := m.bad[pack.ID]; bad {
				m.bad[pack.ID] = pack.Blobs
			}
		}
		if slices.ContainsFunc(document.Packs, func(pack repofile.Pack) bool { return !m.good[pack.ID] }) {
			m.stale = append(m.stale, f)
		}
	})
}

func (m *mender) readSnapshots(ctx context.Context) error {
	return eachDocument(ctx, m, snapshotsDir, func(file, repofile.Snapshot) {})
}

// eachDocument visits the files of a directory that are whole, and notes the others as broken.
func eachDocument[T any](ctx context.Context, m *mender, dir string, visit func(file, T)) error {
	files, err := m.repo.list(ctx, dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		var document T
		if err = m.repo.loadDocument(ctx, f, &document); errors.Is(err, ErrDamaged) {
			err = m.repo.loadDocument(ctx, f, &document)
		}
		switch {
		case err == nil:
			visit(f, document)
		case errors.Is(err, ErrDamaged):
			m.broken = append(m.broken, f)
		default:
			return err
		}
	}
	return nil
}

// salvage stores the blobs of damaged packs that are still whole. Older snapshots may need them.
func (m *mender) salvage(ctx context.Context, p *packer, packs []file) error {
	for _, pack := range packs {
		blobs, bad := m.bad[pack.id]
		if !bad {
			continue
		}
		data, err := m.repo.loadPack(ctx, pack)
		if err != nil {
			return err
		}
		if blobs == nil {
			blobs, _ = m.repo.headerOf(data)
		}
		for _, blob := range blobs {
			if plain, openErr := m.repo.codec.OpenBlob(blob, sealedIn(data, blob)); openErr == nil && len(plain) > 0 {
				err = p.add(ctx, repofile.Blob{ID: blob.ID, Type: blob.Type}, plain)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// indexStrays indexes the packs whose index file is lost, or that somebody has put back.
func (m *mender) indexStrays(ctx context.Context, packs []file) error {
	p := &packer{repo: m.repo}
	for _, pack := range packs {
		if !m.good[pack.id] || m.indexed[pack.id] {
			continue
		}
		data, err := m.repo.loadPack(ctx, pack)
		if blobs, whole := m.repo.headerOf(data); whole {
			err = p.stored(ctx, repofile.Pack{ID: pack.id, Blobs: blobs}, 0)
		}
		if err != nil {
			return err
		}
	}
	return p.writeIndex(ctx)
}

func (m *mender) setAside(ctx context.Context) (err error) {
	for _, f := range m.broken {
		var data []byte
		if f.Size > 0 {
			data, err = m.repo.store.Load(ctx, f.Path, 0, f.Size)
		}
		if err == nil {
			err = m.repo.store.Save(ctx, path.Join(asideDir, f.Path), data)
		}
		if err == nil {
			err = m.repo.store.Remove(ctx, f.Path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// confirmMended ends the need for mending, once the snapshot that was made afterwards is known to be
// whole. It notes which of the others have lost data for good.
func (r *Repository) confirmMended(ctx context.Context, before notes) error {
	return r.locked(ctx, false, func(held context.Context) error {
		if err := r.removeNotes(held, before.about("", needsMending)); err != nil {
			return err
		}
		return r.noteIncomplete(held, nil)
	})
}
