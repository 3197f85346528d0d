package restic

import (
	"cmp"
	"context"
	"slices"

	"skep/exec/fstree"
	"skep/exec/restic/repofile"
)

// Draft is a tree in the repository that no snapshot refers to. It lets a caller store the files of a directory before
// the instant of its backup: [Repository.BackupTree] takes the draft as its parent, and does not read the files that
// are unchanged since. A draft needs no cleanup, and may lose its data to a prune at any time, which only costs reads.
type Draft struct {
	// Skipped is the size of the files whose content the draft does not have.
	Skipped int64

	tree  repofile.ID
	added int64
}

// SaveDraft stores the files of a tree that may change meanwhile. It leaves a file out if skips accepts the error from
// opening or reading it. If opts has a draft, the new one continues it.
func (r *Repository) SaveDraft(ctx context.Context, tree fstree.Source, opts Options, skips func(error) bool) (d Draft, err error) {
	known, err := r.loadNotes(ctx)
	if err != nil {
		return d, err
	}
	err = r.locked(ctx, false, func(held context.Context) error {
		earlier, err := r.loadSeries(held, cmp.Or(opts.Series, ownTag))
		if err != nil {
			return err
		}
		x, err := r.loadIndexOf(held, nil)
		if err != nil {
			return err
		}
		defer x.free()
		parent := opts.parent(earlier.latest())
		if (opts.Mend || known.needMending()) && opts.Draft == (Draft{}) {
			parent.Tree = repofile.ID{} // Its trees may be damaged, and are repaired only by the backup.
		}
		var s repofile.Snapshot
		err = x.saveTree(held, &s, parent, topName, func(running context.Context, a *archiver, old *repofile.Node) (*repofile.Node, error) {
			a.skips = skips
			defer func() { d.Skipped = a.skipped }()
			return treeSource(tree)(running, a, old)
		}, opts.Progress)
		d.tree = s.Tree
		d.added = opts.Draft.added + s.Summary.Added
		return err
	})
	if err != nil {
		return Draft{}, err
	}
	return d, nil
}

// parent returns the latest snapshot of the series, with the tree whose files need not be read again.
func (o Options) parent(latest snapshotFile) snapshotFile {
	switch {
	case o.Draft.tree != repofile.ID{}:
		latest.Tree = o.Draft.tree
	case o.Boot != "" && !slices.Contains(latest.Tags, bootTag+o.Boot):
		latest.Tree = repofile.ID{}
	}
	return latest
}

// draftFile is saveFile for a draft. A node without content matches no file later.
func (a *archiver) draftFile(ctx context.Context, tree fstree.Source, listed *fstree.Entry, node *repofile.Node) error {
	if node.Type != repofile.File {
		return nil
	}
	err := a.saveFile(ctx, tree, listed, node)
	if err == nil || !a.skips(err) {
		return err
	}
	node.Content = nil
	node.Size = listed.Size
	a.skipped += listed.Used
	return nil
}
