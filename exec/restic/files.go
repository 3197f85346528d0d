package restic

import (
	"context"
	"errors"
	"io/fs"
	"path"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
)

// file is a file that is named after its hash.
type file struct {
	backend.File
	id repofile.ID
}

func packPath(id repofile.ID) string { return path.Join(dataDir, id.String()[:2], id.String()) }

// list leaves out files with other names, such as temporary ones.
func (r *Repository) list(ctx context.Context, dir string) ([]file, error) {
	all, err := r.store.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, entry := range all {
		if f := (file{File: entry}); f.id.UnmarshalText([]byte(path.Base(entry.Path))) == nil {
			files = append(files, f)
		}
	}
	return files, nil
}

func (r *Repository) load(ctx context.Context, f file) ([]byte, error) {
	data, err := r.store.Load(ctx, f.Path, 0, f.Size)
	if err == nil && repofile.Hash(data) != f.id {
		return nil, repofile.Damaged("%s is corrupt", f.Path)
	}
	return data, err
}

func (r *Repository) loadDocument(ctx context.Context, f file, document any) error {
	data, err := r.load(ctx, f)
	if err != nil {
		return err
	}
	return r.codec.Decode(f.Path, data, document)
}

// saveDocument returns the file also if it may or may not have been written.
func (r *Repository) saveDocument(ctx context.Context, dir string, document any) (file, error) {
	data, err := r.codec.Encode(document)
	f := file{id: repofile.Hash(data)}
	f.Path = path.Join(dir, f.id.String())
	f.Size = int64(len(data))
	if err != nil {
		return f, err
	}
	return f, r.store.Save(ctx, f.Path, data)
}

func (r *Repository) loadRange(ctx context.Context, pack repofile.ID, offset, length int64) ([]byte, error) {
	data, err := r.store.Load(ctx, packPath(pack), offset, length)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, backend.ErrShort) {
		return nil, repofile.Damaged("the pack file %s is missing or too short", pack.Short())
	}
	return data, err
}
