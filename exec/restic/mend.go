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

// A backup does not upload the blobs that the repository's index already lists. If a pack file with such blobs is
// damaged, every later backup would inherit the damage. Mending repairs the index, so that the next backup uploads the
// lost blobs again. That also completes the earlier snapshots that have the same data.
//
// It has two phases. search reads all packs to find the damaged ones. repair saves their intact blobs, rewrites the
// index without them, and moves them to asideDir. No damaged file is deleted without such a copy.

// asideDir has the damaged files that were taken out of use. restic ignores it.
const asideDir = "damaged"

var errSlowSearch = errors.New("reading the whole repository takes more than half of the backup's time limit")

// mend makes the index list exactly the blobs that can be read. It reads all packs, because damage is seldom limited to
// one. That takes long, so only the repair runs under the exclusive lock.
//
// It returns the mender even with an error, so that the caller can use the findings so far.
func (r *Repository) mend(ctx context.Context) (*mender, error) {
	m := &mender{
		repo: r, bad: map[repofile.ID][]repofile.Blob{}, verified: map[repofile.ID]bool{}, good: map[repofile.ID]bool{}, indexed: map[repofile.ID]bool{},
	}
	const shared, exclusive = false, true
	if err := r.locked(ctx, shared, m.search); err != nil {
		return m, err
	}
	return m, r.locked(ctx, exclusive, m.repair)
}

// mender has the findings of one mend.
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

// search reads and verifies every pack. It continues after a pack that cannot be read. It uses at most half of the time
// until the deadline of ctx, so that the backup itself can still be made.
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

// unfinished returns the error for a mend that has failed. It also records the damage in the repository, so that the
// next backup tries again.
func (m *mender) unfinished(ctx context.Context, cause error) error {
	packs := slices.SortedFunc(maps.Keys(m.bad), func(a, b repofile.ID) int { return bytes.Compare(a[:], b[:]) })
	var details string
	if len(packs) > 0 {
		details = fmt.Sprintf("; damaged packs: %d, the first is %s", len(packs), packPath(packs[0]))
	}
	err := inPacks(repofile.Damaged("the new backup is complete, but the rest of the repository could not be mended: %v%s", cause, details), packs...)
	_ = m.repo.remember(ctx, err) // The cause of the failure may also prevent this write.
	return err
}

// repair rewrites the index without the damaged packs. It adds files before it removes any, so an interruption loses
// nothing, and the next attempt continues the work.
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
	// Replace each stale index file with one that lists only its good packs.
	written := map[repofile.ID]bool{}
	for _, f := range m.stale {
		if err = m.repo.mergeIndexes(ctx, []file{f}, m.good, written); err != nil {
			return err
		}
	}
	return m.setAside(ctx)
}

// readIndex reads the index files, and finds those that are stale or damaged.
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

// readSnapshots reads the snapshot files only to find the damaged ones.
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
			err = m.repo.loadDocument(ctx, f, &document) // The first transfer may have been at fault.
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
		if blobs == nil { // no index lists the pack, so we try its own header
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

// indexStrays adds the good packs that no index file lists. Their index file was lost, or a user has put them back.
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

// setAside moves the damaged files to asideDir. A backend cannot rename, so each is copied and then removed.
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

// confirmMended removes the notes that ask for a mend, once the snapshot that was made after the mend is known to be
// complete. It then marks the older snapshots that have lost data for good.
func (r *Repository) confirmMended(ctx context.Context, before notes) error {
	return r.locked(ctx, false, func(held context.Context) error {
		if err := r.removeNotes(held, before.about("", needsMending)); err != nil {
			return err
		}
		return r.noteIncomplete(held, nil)
	})
}
