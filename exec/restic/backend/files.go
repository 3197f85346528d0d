package backend

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"path"
	"sync"

	"golang.org/x/sync/errgroup"
)

// fileSystem is what a folder and an SFTP server have in common.
type fileSystem interface {
	// create writes a new file and syncs it.
	create(name string, data []byte) error
	// rename and mkdir are as durable as the file system can make them.
	rename(from, to string) error
	mkdir(name string) error
	open(name string) (readerAtCloser, error)
	stat(name string) (fs.FileInfo, error)
	readDir(name string) ([]fs.FileInfo, error)
	remove(name string) error
	io.Closer
}

type readerAtCloser interface {
	io.ReaderAt
	io.Closer
}

// files is a repository in the directory root of a file system.
type files struct {
	fileSystem
	root string
}

func (f files) Save(_ context.Context, name string, data []byte) error {
	name = path.Join(f.root, name)
	temp := name + TempMark + rand.Text()
	err := f.create(temp, data)
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.mkdirAll(path.Dir(name)); err == nil {
			err = f.create(temp, data)
		}
	}
	if err == nil {
		err = f.rename(temp, name)
	}
	if err != nil {
		_ = f.remove(temp)
	}
	return err
}

func (f files) mkdirAll(dir string) error {
	if _, err := f.stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == path.Dir(dir) {
		return err
	}
	if err := f.mkdirAll(path.Dir(dir)); err != nil {
		return err
	}
	if err := f.mkdir(dir); err != nil {
		if _, statErr := f.stat(dir); statErr != nil { // Otherwise another call has made it.
			return err
		}
	}
	return nil
}

func (f files) Load(_ context.Context, name string, offset, length int64) ([]byte, error) {
	file, err := f.open(path.Join(f.root, name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data := make([]byte, length)
	n, err := file.ReadAt(data, offset)
	switch {
	case n == len(data):
		return data, nil
	case err == nil || errors.Is(err, io.EOF):
		return nil, ErrShort
	}
	return nil, err
}

func (f files) List(_ context.Context, dir string) ([]File, error) {
	found, subdirs, err := f.entries(dir)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(16)
	for _, subdir := range subdirs {
		group.Go(func() error {
			more, _, err := f.entries(subdir)
			mu.Lock()
			defer mu.Unlock()
			found = append(found, more...)
			return err
		})
	}
	err = group.Wait()
	return found, err
}

func (f files) entries(dir string) (found []File, subdirs []string, err error) {
	infos, err := f.readDir(path.Join(f.root, dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	for _, info := range infos {
		if name := path.Join(dir, info.Name()); info.IsDir() {
			subdirs = append(subdirs, name)
		} else {
			found = append(found, File{Path: name, Size: info.Size()})
		}
	}
	return found, subdirs, err
}

func (f files) Size(_ context.Context, name string) (int64, error) {
	info, err := f.stat(path.Join(f.root, name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f files) Remove(_ context.Context, name string) error {
	return f.remove(path.Join(f.root, name))
}
