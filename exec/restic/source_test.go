package restic

import (
	"context"

	"skep/exec/fstree"
)

// Backup is BackupTree for a directory.
func (r *Repository) Backup(ctx context.Context, dir string, opts Options) (Snapshot, error) {
	tree, err := openDirSource(dir)
	if err != nil {
		return Snapshot{}, err
	}
	defer tree.Close()
	return r.BackupTree(ctx, tree, opts)
}

// dirSource is a directory as a [fstree.Source].
type dirSource struct{ walked, opened *fstree.Root }

// openDirSource opens a directory, as [fstree.OpenRoot] does.
func openDirSource(path string) (*dirSource, error) {
	walked, err := fstree.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	opened, err := fstree.OpenRoot(path)
	if err != nil {
		walked.Close()
		return nil, err
	}
	return &dirSource{walked, opened}, nil
}

// List implements [fstree.Source].
func (d *dirSource) List() func() (*fstree.Entry, error) { return d.walked.Walk().Next }

// Open implements [fstree.Source].
func (d *dirSource) Open(listed *fstree.Entry) (*fstree.Entry, fstree.Content, error) {
	node, err := d.opened.Open(listed.Path)
	if err != nil {
		return nil, nil, err
	}
	if err = node.Describe(); err != nil {
		node.Close()
		return nil, nil, err
	}
	return node.Entry, node, nil
}

// Close closes the directory.
func (d *dirSource) Close() {
	d.walked.Close()
	d.opened.Close()
}
